// The usual jobs of Jena's RDFConnectionFuseki: java WithFusekiClient.java URL
// It prints one line for each job, so that the output for Beam can be compared with that for Fuseki.

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.function.Supplier;
import org.apache.jena.atlas.iterator.Iter;
import org.apache.jena.atlas.web.HttpException;
import org.apache.jena.query.Dataset;
import org.apache.jena.query.ParameterizedSparqlString;
import org.apache.jena.query.QueryExecution;
import org.apache.jena.query.ResultSetFormatter;
import org.apache.jena.rdf.model.Model;
import org.apache.jena.rdf.model.Resource;
import org.apache.jena.rdfconnection.RDFConnection;
import org.apache.jena.rdfconnection.RDFConnectionFuseki;
import org.apache.jena.riot.Lang;
import org.apache.jena.riot.RDFParser;
import org.apache.jena.riot.out.NodeFmtLib;
import org.apache.jena.sparql.engine.http.QueryExceptionHTTP;
import org.apache.jena.system.Txn;

public class WithFusekiClient {
    static final String TERMS = """
            PREFIX : <urn:>
            PREFIX xsd: <http://www.w3.org/2001/XMLSchema#>
            :a :p 1, -2.5, 1.5e0, true, "é\\n😀", "colour"@en-GB, "x"@ar--rtl, "2026-05-01"^^xsd:date, "own"^^:type, :b .
            :a :has [ :p "inside" ] .
            :r <http://www.w3.org/1999/02/22-rdf-syntax-ns#reifies> <<( :a :p "colour"@en-GB )>> .
            """;
    static RDFConnection connection;

    public static void main(String[] arguments) throws Exception {
        connection = RDFConnectionFuseki.create().destination(arguments[0]).build();
        graphs();
        files();
        queries();
        blankNodes();
        updates();
        connection.close();
    }

    static void graphs() {
        Model terms = RDFParser.fromString(TERMS, Lang.TURTLE).toModel();
        Dataset dataset = RDFParser.fromString("<urn:s> <urn:p> 1 . <urn:ex:g> { <urn:s> <urn:p> 2 }", Lang.TRIG).toDataset();
        write("put a dataset", () -> connection.putDataset(dataset));
        write("put the default graph", () -> connection.put(terms));
        write("put a graph", () -> connection.put("urn:ex:h", terms));
        write("load a dataset", () -> connection.loadDataset(dataset));
        write("load the default graph", () -> connection.load(dataset.getNamedModel("urn:ex:g")));
        write("load a graph", () -> connection.load("urn:ex:i", terms));
        job("fetch the default graph", () -> text(connection.fetch()));
        job("fetch a graph with its labels", () -> connection.fetch("urn:ex:h").containsAll(terms));
        job("fetch a missing graph", () -> text(connection.fetch("urn:none")));
        write("delete a graph", () -> connection.delete("urn:ex:i"));
        write("delete the default graph", () -> connection.delete());
        write("put a dataset again", () -> connection.putDataset(dataset));
        write("load the terms", () -> connection.load(terms));
    }

    static void files() throws Exception {
        Path turtle = Files.writeString(Files.createTempFile("facts", ".ttl"), "<urn:f> <urn:p> 'file' .");
        Path trig = Files.writeString(Files.createTempFile("facts", ".trig"), "<urn:ex:j> { <urn:f> <urn:p> 'quad' }");
        write("load a file", () -> connection.load(turtle.toString()));
        write("put a file", () -> connection.put("urn:ex:f", turtle.toString()));
        write("load a file of quads", () -> connection.loadDataset(trig.toString()));
        Files.delete(turtle);
        Files.delete(trig);
    }

    static void queries() {
        String many = "?a ?b ?c ?d ?e ?f ?g ?h ?i ?j ?k ?l ?m ?n ?o ?p ?q";
        job("select", () -> rows("SELECT * { ?s ?p ?o OPTIONAL { ?o ?q ?x } }"));
        job("select nothing", () -> rows("SELECT * { ?s <urn:none> ?o }"));
        job("select many variables", () -> rows("SELECT " + many + " { BIND(1 AS ?q) }"));
        job("select a long text", () -> rows("SELECT ?o { BIND('" + "x".repeat(20_000) + "' AS ?o) }").length());
        job("select by a tag", () -> rows("SELECT ?o (LANG(?o) AS ?tag) { ?s ?p ?o FILTER(LANG(?o) = 'en-GB') }"));
        job("count", () -> rows("SELECT ?g (COUNT(*) AS ?n) { GRAPH ?g { ?s ?p ?o } } GROUP BY ?g"));
        job("ask", () -> connection.queryAsk("ASK { <urn:a> ?p 1 }") + " " + connection.queryAsk("ASK { <urn:a> ?p 9 }"));
        job("construct", () -> text(connection.queryConstruct("CONSTRUCT WHERE { <urn:a> ?p ?o }")));
        job("describe", () -> text(connection.queryDescribe("DESCRIBE <urn:a> <urn:s>")));
        job("a mistake", () -> rows("SELECT ?s {"));

        String quads = "CONSTRUCT { GRAPH ?g { ?s ?p ?o } ?s <urn:in> ?g } { GRAPH ?g { ?s ?p ?o } }";
        job("construct a dataset", () -> text(connection.query(quads).execConstructDataset()));
        job("stream triples", () -> sorted(connection.query("CONSTRUCT WHERE { <urn:s> ?p ?o }").execConstructTriples()));
        job("stream quads", () -> Iter.count(connection.query(quads).execConstructQuads()));

        var parameters = new ParameterizedSparqlString("SELECT ?s { ?s ?p ?o }");
        parameters.setLiteral("o", "é\n😀");
        job("parameters", () -> rows(parameters.toString()));
        job("substitution", () -> {
            var subject = connection.fetch().createResource("urn:s");
            return rows(connection.newQuery().query("SELECT ?o { ?s ?p ?o }").substitution("s", subject).build());
        });
    }

    static void blankNodes() {
        Resource node = connection.fetch().listObjectsOfProperty(connection.fetch().createProperty("urn:has")).next().asResource();
        String name = "<_:" + node.getId() + ">";
        job("find a blank node", () -> rows("SELECT ?o { " + name + " ?p ?o }"));
        job("describe a blank node", () -> text(connection.queryDescribe("DESCRIBE " + name)));
        write("add to a blank node", () -> connection.update("INSERT DATA { " + name + " <urn:q> 'added' }"));
        write("delete from a blank node", () -> connection.update("DELETE DATA { " + name + " <urn:p> 'inside' }"));
        job("see both", () -> rows("SELECT ?o { <urn:a> <urn:has> [ ?p ?o ] }"));
    }

    static void updates() {
        write("modify", () -> connection.update("DELETE { ?s ?p 1 } INSERT { ?s ?p 3 } WHERE { ?s ?p 1 }"));
        write("move a graph", () -> connection.update("MOVE <urn:ex:g> TO <urn:k>"));
        write("a wrong update", () -> connection.update("INSERT DATA { ?s ?p ?o }"));
        write("in a transaction", () -> Txn.executeWrite(connection, () -> connection.update("CLEAR GRAPH <urn:k>")));
        job("in a read transaction", () -> Txn.calculateRead(connection, () -> connection.queryAsk("ASK { GRAPH <urn:k> { ?s ?p ?o } }")));
    }

    static void write(String name, Runnable change) {
        job(name, () -> {
            change.run();
            return text(connection.fetchDataset());
        });
    }

    static void job(String name, Supplier<Object> job) {
        String outcome;
        try {
            outcome = String.valueOf(job.get());
        } catch (QueryExceptionHTTP refusal) {
            outcome = "status " + refusal.getStatusCode();
        } catch (HttpException refusal) {
            outcome = "status " + refusal.getStatusCode();
        }
        System.out.println(name + ": " + outcome);
    }

    static String rows(String query) {
        return rows(connection.query(query));
    }

    static String rows(QueryExecution execution) {
        try (execution) {
            var result = execution.execSelect();
            var names = result.getResultVars();
            var rows = ResultSetFormatter.toList(result).stream()
                    .map(row -> names.stream().map(name -> row.contains(name) ? NodeFmtLib.strNT(row.get(name).asNode()) : "-").toList());
            return names + sorted(rows.iterator());
        }
    }

    static String text(Model model) {
        return sorted(model.getGraph().find().mapWith(NodeFmtLib::str));
    }

    static String text(Dataset dataset) {
        return sorted(Iter.map(dataset.asDatasetGraph().find(), NodeFmtLib::str));
    }

    /** Each run draws new labels for blank nodes. */
    static String sorted(Iterator<?> items) {
        List<String> texts = new ArrayList<>();
        items.forEachRemaining(item -> texts.add(item.toString().replaceAll("_:[\\w-]+", "[]")));
        texts.sort(null);
        return texts.toString();
    }
}
