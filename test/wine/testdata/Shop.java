import jakarta.servlet.annotation.WebServlet;
import jakarta.servlet.http.*;
import java.io.IOException;
import java.net.Socket;
import java.util.UUID;
import java.util.concurrent.locks.LockSupport;

/** An application with login sessions. Each page needs the database, which is an echo server. */
@WebServlet(urlPatterns = {"", "/login", "/logout", "/account", "/hang"}, loadOnStartup = 1)
public class Shop extends HttpServlet {
  private final UUID instance = UUID.randomUUID();
  private volatile boolean hangs;
  private Socket database;

  @Override
  protected void doGet(HttpServletRequest request, HttpServletResponse response) throws IOException {
    while (hangs) {
      LockSupport.park();
    }
    if (!queryDatabase()) {
      response.sendError(500);
      return;
    }

    response.getWriter().print("node=" + instance + " ");
    HttpSession session = request.getSession(false);
    switch (request.getServletPath()) {
      case "/login":
        request.getSession().setAttribute("user", "demo");
        break;
      case "/logout":
        if (session != null) {
          session.invalidate();
        }
        break;
      case "/account":
        response.getWriter().print("user=" + (session == null ? "nobody" : session.getAttribute("user")));
        break;
      case "/hang":
        hangs = true;
        break;
    }
  }

  /** Keeps the connection open between queries, as a pool does. */
  private synchronized boolean queryDatabase() throws IOException {
    try {
      if (database == null) {
        database = new Socket(getServletContext().getInitParameter("database"), 5432);
      }
      database.getOutputStream().write(1);
      if (database.getInputStream().read() < 0) {
        throw new IOException("the database has closed the connection");
      }
      return true;
    } catch (IOException e) {
      if (database != null) {
        database.close();
      }
      database = null;
      return false;
    }
  }
}
