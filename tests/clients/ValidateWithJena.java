// Validates numbered inputs with Apache Jena 6: java ValidateWithJena.java DIRECTORY COUNT
// For each N, the union of N-data.nt and N-shapes.nt is validated against N-shapes.nt. The report goes to N-report.nt.

import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.jena.graph.Graph;
import org.apache.jena.graph.GraphUtil;
import org.apache.jena.riot.Lang;
import org.apache.jena.riot.RDFDataMgr;
import org.apache.jena.riot.RDFParser;
import org.apache.jena.shacl.ShaclValidator;
import org.apache.jena.shacl.Shapes;

public class ValidateWithJena {
    public static void main(String[] arguments) throws Exception {
        Path directory = Path.of(arguments[0]);
        for (int number = 0; number < Integer.parseInt(arguments[1]); number++) {
            Graph shapes = RDFParser.source(directory.resolve(number + "-shapes.nt")).toGraph();
            Graph data = RDFParser.source(directory.resolve(number + "-data.nt")).toGraph();
            GraphUtil.addInto(data, shapes);

            Graph report = ShaclValidator.get().validate(Shapes.parse(shapes), data).getGraph();
            try (OutputStream output = Files.newOutputStream(directory.resolve(number + "-report.nt"))) {
                RDFDataMgr.write(output, report, Lang.NTRIPLES);
            }
        }
    }
}
