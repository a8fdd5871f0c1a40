import jakarta.servlet.http.*;
import java.io.IOException;
import java.nio.file.*;

/** The application of a shopSite. It shows its version and its settings, and stores uploads. */
public class Shop extends HttpServlet {
  // The test replaces the marker in the class file, so that one compilation serves all versions.
  static final String CLASSES = "classes=@@@@";

  /** Delays the deployment by the flag start-ms and for as long as hold-start is set, and fails with the flag no-start. */
  @Override
  public void init() {
    try {
      Thread.sleep(Long.parseLong(Files.readAllLines(Path.of("/srv/flags/start-ms")).get(0)));
    } catch (IOException | InterruptedException e) {
      // The flag is not set.
    }
    if (Files.exists(Path.of("/srv/flags/no-start"))) {
      throw new IllegalStateException("a required property is missing");
    }
    while (Files.exists(Path.of("/srv/flags/hold-start"))) {
      java.util.concurrent.locks.LockSupport.parkNanos(100_000_000);
    }
  }

  static Path upload(HttpServletRequest request) {
    return Path.of("/srv/uploads", request.getQueryString());
  }

  @Override
  protected void doPut(HttpServletRequest request, HttpServletResponse response) throws IOException {
    Files.write(upload(request), request.getInputStream().readAllBytes());
  }

  /** Counts the requests of a session, for lab.Users. */
  @Override
  protected void doPost(HttpServletRequest request, HttpServletResponse response) throws IOException {
    Integer before = (Integer) request.getSession().getAttribute("seen");
    int seen = before == null ? 1 : before + 1;
    request.getSession().setAttribute("seen", seen);
    response.getWriter().printf("node=%s seen=%d%n", Files.readString(Path.of("/etc/hostname")).trim(), seen);
  }

  @Override
  protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
    if (Files.exists(Path.of("/srv/flags/database-down"))) {
      response.sendError(500, "password authentication failed for user shop");
      return;
    }

    if (request.getServletPath().equals("/upload")) {
      if (Files.exists(upload(request))) {
        Files.copy(upload(request), response.getOutputStream());
      } else {
        response.sendError(404);
      }
      return;
    }

    if (request.getServletPath().equals("/report")) {
      java.util.concurrent.locks.LockSupport.parkNanos(10_000_000_000L);
    }
    if (request.getServletPath().equals("/login")) {
      request.getSession().setAttribute("user", "demo");
    }
    if (request.getServletPath().equals("/logout")) {
      request.getSession().invalidate();
    }
    if (request.getServletPath().equals("/session") && request.getSession(false) == null) {
      response.sendError(403);
      return;
    }

    String config = System.getProperty("shop.config");
    String named = config == null ? "0" : new String(Files.readAllBytes(Paths.get(config))).trim();
    response.getWriter().printf("%s setting=%s descriptor=%s named=%s%n", CLASSES, System.getProperty("shop.setting"),
        getServletContext().getInitParameter("descriptor"), named);
  }
}
