// Converts each file of a directory to N-Quads beside it, with Apache Jena 6: java ToNQuads.java BASE DIRECTORY

import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.stream.Stream;
import org.apache.jena.graph.NodeFactory;
import org.apache.jena.riot.RDFParser;
import org.apache.jena.riot.out.NodeFmtLib;
import org.apache.jena.riot.system.ErrorHandlerFactory;
import org.apache.jena.riot.system.StreamRDF;
import org.apache.jena.riot.system.StreamRDFLib;

public class ToNQuads {
    public static void main(String[] arguments) throws Exception {
        try (Stream<Path> listed = Files.list(Path.of(arguments[1]))) {
            for (Path file : listed.toList()) {
                try (OutputStream output = Files.newOutputStream(Path.of(file + ".nq"))) {
                    StreamRDF writer = StreamRDFLib.writer(output);
                    RDFParser.source(file)
                            .base(arguments[0])
                            .errorHandler(ErrorHandlerFactory.errorHandlerNoLogging)
                            .parse(writer);
                    writer.finish();
                } catch (RuntimeException error) {
                    String reason = NodeFmtLib.strNT(NodeFactory.createLiteralString(error.toString()));
                    Files.writeString(Path.of(file + ".nq"), "<urn:jena> <urn:refuses> " + reason + " .\n");
                }
            }
        }
    }
}
