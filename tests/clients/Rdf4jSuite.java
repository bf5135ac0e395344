// Runs RDF4J's suite for repositories through HTTPRepository: java Rdf4jSuite URL [PATTERN]
// It prints one line for each test: passed, skipped or failed, its name, and the reason of a failure.

import ch.qos.logback.classic.Level;
import ch.qos.logback.classic.Logger;
import java.io.File;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.util.Arrays;
import java.util.concurrent.atomic.AtomicInteger;
import org.eclipse.rdf4j.repository.Repository;
import org.eclipse.rdf4j.repository.config.RepositoryImplConfig;
import org.eclipse.rdf4j.repository.http.HTTPRepository;
import org.eclipse.rdf4j.repository.http.config.HTTPRepositoryFactory;
import org.eclipse.rdf4j.testsuite.repository.*;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.slf4j.LoggerFactory;

public class Rdf4jSuite implements TestExecutionListener {
    static final String STORE = "[ c:sail.type 'openrdf:MemoryStore' ]";
    static final String INFERENCER = "[ c:sail.type 'rdf4j:SchemaCachingRDFSInferencer' ; c:delegate " + STORE + " ]";
    /** It needs more than 100,000 answers in a minute, and goes on after that time. */
    static final String FOR_LOCAL_STORES = "getAllStatements()";
    static final HttpClient HTTP = HttpClient.newHttpClient();
    static final AtomicInteger MADE = new AtomicInteger();
    static String server;

    public static void main(String[] arguments) throws Exception {
        // Without a configuration, Logback prints every byte of every request.
        ((Logger) LoggerFactory.getLogger(Logger.ROOT_LOGGER_NAME)).setLevel(Level.OFF);
        server = arguments[0];
        String pattern = arguments.length > 1 ? arguments[1] : "";
        OptimisticIsolationTest.setRepositoryFactory(new HTTPRepositoryFactory() {
            @Override
            public Repository getRepository(RepositoryImplConfig config) {
                return repository(STORE);
            }
        });

        var classes = Arrays.stream(Rdf4jSuite.class.getDeclaredClasses()).map(DiscoverySelectors::selectClass).toList();
        PostDiscoveryFilter wanted = test -> FilterResult.includedIf(
                test.getUniqueId().toString().contains(pattern) && !test.getDisplayName().equals(FOR_LOCAL_STORES));
        var request = LauncherDiscoveryRequestBuilder.request().selectors(classes).filters(wanted).build();
        LauncherFactory.create().execute(request, new Rdf4jSuite());
        System.exit(0);
    }

    /** A new repository. An old one is dropped, so that few exist at a time. */
    static Repository repository(String sail) {
        int number = MADE.incrementAndGet();
        String configuration = "@prefix c: <tag:rdf4j.org,2023:config/> . [] a c:Repository ; "
                + "c:rep.impl [ c:rep.type 'openrdf:SailRepository' ; c:sail.impl " + sail + " ] .";
        send("PUT", number, configuration);
        if (number > 4) {
            send("DELETE", number - 4, "");
        }
        return new HTTPRepository(server, "suite-" + number);
    }

    static void send(String method, int number, String body) {
        var request = HttpRequest.newBuilder(URI.create(server + "/repositories/suite-" + number))
                .header("Content-Type", "text/turtle")
                .method(method, HttpRequest.BodyPublishers.ofString(body));
        try {
            var response = HTTP.send(request.build(), HttpResponse.BodyHandlers.ofString());
            if (response.statusCode() != 204) {
                throw new IllegalStateException(response.body());
            }
        } catch (IOException | InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        print("skipped", test, reason);
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult result) {
        String reason = result.getThrowable().map(Throwable::toString).orElse("");
        if (result.getStatus() == TestExecutionResult.Status.FAILED) {
            print("failed", test, reason);
        } else if (test.isTest()) {
            print(reason.isEmpty() ? "passed" : "skipped", test, reason);
        }
    }

    static void print(String outcome, TestIdentifier test, String reason) {
        String name = test.getDisplayName();
        if (test.getSource().orElse(null) instanceof MethodSource method) {
            name = method.getClassName().replaceAll(".*[.$]", "") + "." + method.getMethodName();
        }
        System.out.println(outcome + "\t" + name + "\t" + test.getDisplayName() + "\t" + reason.replaceAll("\\s+", " "));
    }

    public static class Isolation extends OptimisticIsolationTest {}

    public static class Connection extends RepositoryConnectionTest {
        @Override
        protected Repository createRepository(File directory) {
            return repository(STORE);
        }
    }

    public static class RdfSchema extends RDFSchemaRepositoryConnectionTest {
        @Override
        protected Repository createRepository(File directory) {
            return repository(INFERENCER);
        }
    }

    public static class RdfStar extends RDFStarSupportTest {
        @Override
        protected Repository createRepository() {
            return repository(STORE);
        }
    }

    public static class Lifecycle extends RepositoryTest {
        @Override
        protected Repository createRepository() {
            return repository(STORE);
        }
    }

    public static class ValueErrors extends CascadeValueExceptionTest {
        @Override
        protected Repository newRepository() {
            return repository(STORE);
        }
    }

    public static class GraphResults extends GraphQueryResultTest {
        @Override
        protected Repository newRepository() {
            return repository(STORE);
        }
    }

    public static class TupleResults extends TupleQueryResultTest {
        @Override
        protected Repository newRepository() {
            return repository(STORE);
        }
    }

    public static class Aggregates extends SparqlAggregatesTest {
        @Override
        protected Repository newRepository() {
            return repository(STORE);
        }
    }

    public static class Datasets extends SparqlDatasetTest {
        @Override
        protected Repository newRepository() {
            return repository(STORE);
        }
    }

    public static class OrderBy extends SparqlOrderByTest {
        @Override
        protected Repository newRepository() {
            return repository(STORE);
        }
    }

    public static class Regex extends SparqlRegexTest {
        @Override
        protected Repository newRepository() {
            return repository(STORE);
        }
    }

    public static class Bindings extends SparqlSetBindingTest {
        @Override
        protected Repository newRepository() {
            return repository(STORE);
        }
    }
}
