import jakarta.servlet.ServletContext;
import jakarta.servlet.ServletContextEvent;
import jakarta.servlet.ServletContextListener;
import jakarta.servlet.http.HttpServlet;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;
import java.net.DatagramPacket;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Objects;
import javax.naming.InitialContext;
import javax.naming.NamingException;
import javax.sql.DataSource;

/**
 * An application like those of our users. It starts slowly, holds login sessions, uses PostgreSQL through Tomcat's JDBC
 * pool, and fails to deploy without its database. database_site_linux_test.go describes its pages and settings.
 */
public class DatabaseApp extends HttpServlet implements ServletContextListener {
    private static final Path HEALTH_PAGE_FAILS = Path.of("/srv/flags/health-page-fails");
    private static final Path PAGE_DELAY = Path.of("/srv/flags/page-delay-ms");
    private static final Path LEAK = Path.of("/srv/flags/leak");
    private static final Path DEADLOCK = Path.of("/srv/flags/deadlock");
    private static final Path HEAP_LEAK = Path.of("/srv/flags/heap-leak");
    private static final Path BACKEND_URL = Path.of("/srv/flags/backend-url");
    private static final Path LOCK_TIME = Path.of("/srv/flags/lock-ms");
    private static final Path UPLOADS = Path.of("/srv/uploads");
    private static final Object[] LOCKS = {new Object(), new Object()};

    private static DataSource pool;
    private static Object[] leaked;
    private static volatile Object garbage;

    @Override
    public void contextInitialized(ServletContextEvent event) {
        ServletContext context = event.getServletContext();
        if (Boolean.parseBoolean(context.getInitParameter("broken"))) {
            throw new IllegalStateException("a required property is missing");
        }

        try {
            pool = (DataSource) new InitialContext().lookup("java:comp/env/jdbc/app");
            queryDatabase();
            migrate(Long.parseLong(Objects.toString(context.getInitParameter("migration-ms"), "0")));
            Thread.sleep(Long.parseLong(context.getInitParameter("start-ms")));
        } catch (NamingException | SQLException | InterruptedException e) {
            throw new IllegalStateException("the application cannot start", e);
        }
    }

    @Override
    protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
        String page = request.getPathInfo();
        if ("/welcome".equals(page)) { // The only page that works without the database.
            return;
        }
        if ("/upload".equals(page)) {
            Path file = UPLOADS.resolve(request.getParameter("number"));
            response.setStatus(Files.exists(file) && Files.size(file) == Long.parseLong(request.getParameter("size")) ? 200 : 404);
            return;
        }
        if ("/health".equals(page) && Files.exists(HEALTH_PAGE_FAILS)) {
            response.sendError(503, "the mail server is unreachable");
            return;
        }
        if ("/session".equals(page) && request.getSession(false) == null) {
            response.sendError(401, "not logged in");
            return;
        }

        try {
            if (Files.exists(LEAK)) {
                pool.getConnection();
            }
            if (Files.exists(HEAP_LEAK)) {
                workWithFullHeap();
            }
            if (Files.exists(DEADLOCK)) {
                lockInAnyOrder();
            }
            if (Files.exists(BACKEND_URL)) {
                URI.create(Files.readString(BACKEND_URL).trim()).toURL().openStream().close();
            }
            if (Files.exists(LOCK_TIME)) {
                sleepUnderLock();
            }
            if ("/report".equals(page)) {
                Thread.sleep(10_000);
            }
            if (Files.exists(PAGE_DELAY)) {
                Thread.sleep(Long.parseLong(Files.readString(PAGE_DELAY).trim()));
            }
            queryDatabase();
        } catch (SQLException | InterruptedException e) {
            response.sendError(500, e.getMessage());
            return;
        }

        if ("/login".equals(page)) {
            request.getSession(true);
        }
        response.getWriter().println("node=" + getServletContext().getInitParameter("node"));
    }

    /** Takes an order as lab.OrderPage does, if the page works. A body is stored as an upload. */
    @Override
    protected void doPost(HttpServletRequest request, HttpServletResponse response) throws IOException {
        byte[] upload = request.getInputStream().readAllBytes();
        doGet(request, response);
        if (response.getStatus() != 200) {
            return;
        }

        String number = request.getParameter("number");
        if (upload.length > 0) {
            Files.write(UPLOADS.resolve(number), upload);
        }
        try (DatagramSocket socket = new DatagramSocket()) {
            socket.send(new DatagramPacket(number.getBytes(), number.length(), InetAddress.getByName(request.getParameter("host")),
                Integer.parseInt(request.getParameter("port"))));
            Thread.sleep(Long.parseLong(request.getParameter("ms")));
        } catch (InterruptedException e) {
            response.sendError(500, e.getMessage());
        }
    }

    /** Only the first start migrates the database. As with Liquibase, a start that is ended meanwhile leaves it locked. */
    private static void migrate(long milliseconds) throws SQLException, InterruptedException {
        if (milliseconds == 0) {
            return;
        }
        try (Connection connection = pool.getConnection(); Statement statement = connection.createStatement()) {
            statement.execute("create table if not exists migration (id int primary key, done boolean)");
            if (statement.executeUpdate("insert into migration values (1, false) on conflict do nothing") == 1) {
                Thread.sleep(milliseconds);
                statement.execute("update migration set done = true");
            }
            if (!statement.executeQuery("select from migration where done").next()) {
                throw new SQLException("the migration lock is taken");
            }
        }
    }

    /** The first call fills all but a few megabytes of the heap for good. Each call then needs memory for a moment. */
    private static void workWithFullHeap() {
        synchronized (LOCKS) {
            if (leaked == null) {
                garbage = new byte[6 << 20];
                try {
                    while (true) {
                        leaked = new Object[] {leaked, new byte[64]};
                    }
                } catch (OutOfMemoryError e) {
                    garbage = null;
                }
            }
        }
        for (int i = 0; i < 50_000; i++) { // With a tenth of this, G1 keeps up on an idle machine.
            garbage = new byte[4096];
        }
    }

    private static void sleepUnderLock() throws IOException, InterruptedException {
        synchronized (LOCKS) {
            if (Files.exists(LOCK_TIME)) {
                Thread.sleep(Long.parseLong(Files.readString(LOCK_TIME).trim()));
            }
        }
    }

    private static void lockInAnyOrder() throws InterruptedException {
        int first = Math.random() < 0.5 ? 0 : 1;
        synchronized (LOCKS[first]) {
            Thread.sleep(500);
            synchronized (LOCKS[1 - first]) {
                Thread.sleep(1);
            }
        }
    }

    private static void queryDatabase() throws SQLException {
        try (Connection connection = pool.getConnection(); Statement statement = connection.createStatement()) {
            statement.execute("select now()");
        }
    }
}
