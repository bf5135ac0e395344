// Apache Jena Fuseki with TDB2, on loopback. Its own command needs Log4j.
//
//   java Fuseki.java load DIRECTORY FILE        loads a file, and prints the seconds that this has taken
//   java Fuseki.java serve DIRECTORY ADDRESS    serves /ds, or what DIRECTORY/config.ttl describes

import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.jena.fuseki.ctl.ActionTasks;
import org.apache.jena.fuseki.main.FusekiServer;
import org.apache.jena.fuseki.mgt.ActionBackup;
import org.apache.jena.fuseki.mgt.FusekiServerCtl;
import org.apache.jena.fuseki.server.Operation;
import org.apache.jena.sparql.core.DatasetGraph;
import org.apache.jena.tdb2.DatabaseMgr;
import org.apache.jena.tdb2.loader.DataLoader;
import org.apache.jena.tdb2.loader.LoaderFactory;

public class Fuseki {
    public static void main(String[] arguments) throws Exception {
        Path home = Path.of(arguments[1]);
        switch (arguments[0]) {
            case "load" -> load(home, arguments[2]);
            case "serve" -> serve(home, Integer.parseInt(arguments[2].substring(arguments[2].lastIndexOf(':') + 1)));
            default -> throw new IllegalArgumentException("the commands are load and serve");
        }
    }

    static DatasetGraph database(Path home) {
        return DatabaseMgr.connectDatasetGraph(home.resolve("tdb2").toString());
    }

    /** Uses the default loader of tdb2.tdbloader. */
    static void load(Path home, String file) {
        DataLoader loader = LoaderFactory.phasedLoader(database(home), (format, values) -> {});
        long began = System.nanoTime();
        loader.startBulk();
        loader.load(file);
        loader.finishBulk();
        System.out.println((System.nanoTime() - began) / 1e9);
    }

    static void serve(Path home, int port) throws Exception {
        FusekiServerCtl.dirBackups = Files.createDirectories(home.resolve("backups"));
        FusekiServer.Builder server = FusekiServer.create().loopback(true).port(port);
        server.addServlet("/$/backup/*", new ActionBackup()).addServlet("/$/tasks/*", new ActionTasks());

        Path configuration = home.resolve("config.ttl");
        if (Files.exists(configuration)) {
            server.parseConfigFile(configuration.toString());
        } else {
            server.add("/ds", database(home)).addEndpoint("/ds", "shacl", Operation.Shacl);
        }
        server.build().start().join();
    }
}
