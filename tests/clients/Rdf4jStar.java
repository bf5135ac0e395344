// Runs generated updates with quoted triples in Beam and in RDF4J's own store: java Rdf4jStar.java URL STORIES
// It prints each story after which the two differ, and then the number of rows that it has compared.

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.regex.Pattern;
import org.eclipse.rdf4j.query.BindingSet;
import org.eclipse.rdf4j.repository.RepositoryConnection;
import org.eclipse.rdf4j.repository.http.HTTPRepository;
import org.eclipse.rdf4j.repository.sail.SailRepository;
import org.eclipse.rdf4j.sail.memory.MemoryStore;
import org.slf4j.LoggerFactory;

public class Rdf4jStar {
    static final String PREFIX = "PREFIX : <urn:x:> ";
    static final int STEPS = 8;
    /** %g is a graph, %n a node, %p a property, and %t a quoted triple. */
    static final Pattern PLACE = Pattern.compile("%[gnpt]");
    static final String FACTS = "INSERT DATA { GRAPH %g { %t %p %n . %n %p %t . %n %p %n . %t %p %t } }";
    static final List<String> UPDATES = List.of(
            FACTS,
            "INSERT DATA { GRAPH %g { << %t %p %n >> %p %n } }",
            "DELETE DATA { GRAPH %g { %t %p %n } }",
            "DELETE WHERE { GRAPH %g { ?t %p ?o } }",
            "DELETE WHERE { GRAPH %g { ?t ?p %n } }",
            "DELETE { GRAPH ?g { %t ?p ?o } } WHERE { GRAPH ?g { ?t ?p ?o } }",
            "INSERT { GRAPH %g { ?t %p ?o } } WHERE { GRAPH %g { ?t %p ?o } }",
            "INSERT { GRAPH %g { ?t ?p ?o } } WHERE { GRAPH %g { ?t ?p ?o } }",
            "INSERT { GRAPH %g { ?t %p %n } } WHERE { GRAPH %g { ?t ?p ?o } }",
            "INSERT { GRAPH %g { ?o ?p ?t } } WHERE { GRAPH %g { ?t ?p ?o } }",
            "DELETE { GRAPH ?g { ?t ?p ?o } } WHERE { GRAPH ?g { ?t %p %n ; ?p ?o } }",
            "DELETE { GRAPH ?g { ?t ?p ?o } } WHERE { GRAPH ?g { ?t ?p ?o FILTER(?p != %p) } }",
            "DELETE { GRAPH ?g { :a ?p ?o } } INSERT { GRAPH %g { :a ?p ?o } } WHERE { GRAPH ?g { :a ?p ?o } }",
            "DELETE { GRAPH ?g { ?t ?p ?o } } WHERE { GRAPH ?g { ?t ?p ?o FILTER(isIRI(?t) && !rdf:isTriple(?o)) } }",
            "INSERT { GRAPH %g { ?t %p %n } } WHERE { GRAPH %g { ?s ?p ?o } FILTER(isIRI(?s) && isIRI(?o)) BIND(rdf:Statement(?s, ?p, ?o) AS ?t) }",
            "INSERT { GRAPH %g { ?s %p ?o } } WHERE { GRAPH %g { << ?s ?p ?o >> ?q ?v } }",
            "COPY SILENT %g TO :copy",
            "DROP SILENT GRAPH %g");
    /** Beam also returns the links of quoted triples where the predicate is a variable. */
    static final String ALL = "GRAPH ?g { ?s ?p ?o FILTER(?p != rdf:reifies) }";
    static final String PARTS = " FILTER(rdf:isTriple(?quoted)) BIND(rdf:subject(?quoted) AS ?s)"
            + " BIND(rdf:predicate(?quoted) AS ?p) BIND(rdf:object(?quoted) AS ?o)";
    /**
     * Each pattern for Beam, with an equal one for RDF4J. Its store misses some matches of a quoted pattern, such as the object of a
     * fact whose subject is quoted, too.
     */
    static final List<List<String>> QUERIES = List.of(
            List.of(ALL, ALL),
            List.of("GRAPH ?g { << ?s ?p ?o >> ?q ?v }", "GRAPH ?g { ?quoted ?q ?v }" + PARTS),
            List.of("GRAPH ?g { ?v ?q << ?s ?p ?o >> }", "GRAPH ?g { ?v ?q ?quoted }" + PARTS),
            List.of(
                    "GRAPH ?g { << << ?s ?p ?o >> ?r ?w >> ?q ?v }",
                    "GRAPH ?g { ?outer ?q ?v } BIND(rdf:subject(?outer) AS ?quoted) BIND(rdf:predicate(?outer) AS ?r)"
                            + " BIND(rdf:object(?outer) AS ?w)" + PARTS));

    public static void main(String[] arguments) {
        ((Logger) LoggerFactory.getLogger(Logger.ROOT_LOGGER_NAME)).setLevel(Level.OFF);
        int compared = 0;
        try (var beam = new HTTPRepository(arguments[0], "default").getConnection()) {
            for (int seed = 0; seed < Integer.parseInt(arguments[1]); seed++) {
                try (var own = new SailRepository(new MemoryStore()).getConnection()) {
                    beam.clear();
                    compared += story(new Random(seed), beam, own);
                }
            }
        }
        System.out.println(compared);
        System.exit(0);
    }

    static int story(Random random, RepositoryConnection beam, RepositoryConnection own) {
        var updates = new ArrayList<String>();
        int compared = 0;
        for (int step = 0; step < STEPS; step++) {
            String update = filled(step < 2 ? FACTS : UPDATES.get(random.nextInt(UPDATES.size())), random);
            updates.add(update);
            beam.prepareUpdate(PREFIX + update).execute();
            own.prepareUpdate(PREFIX + update).execute();
            for (List<String> pair : QUERIES) {
                String query = pair.getFirst();
                List<String> found = rows(beam, query);
                List<String> expected = rows(own, pair.getLast());
                if (!found.equals(expected)) {
                    System.out.printf("After%n%s%n%s finds%n%s%ninstead of%n%s%n%n", String.join("\n", updates), query, found, expected);
                    return compared;
                }
                compared += expected.size();
            }
        }
        return compared;
    }

    static String filled(String template, Random random) {
        return PLACE.matcher(template).replaceAll(place -> switch (place.group()) {
            case "%g" -> random.nextBoolean() ? ":g" : ":h";
            case "%n" -> random.nextBoolean() ? ":a" : ":b";
            case "%p" -> random.nextBoolean() ? ":p" : ":q";
            default -> filled("<< %n :p %n >>", random);
        });
    }

    static List<String> rows(RepositoryConnection connection, String pattern) {
        try (var result = connection.prepareTupleQuery(PREFIX + "SELECT DISTINCT * { " + pattern + " }").evaluate()) {
            return result.stream().map(Rdf4jStar::line).distinct().sorted().toList();
        }
    }

    static String line(BindingSet row) {
        var names = row.getBindingNames().stream().filter(name -> name.length() == 1).sorted();
        return names.map(name -> name + "=" + row.getValue(name)).toList().toString();
    }
}
