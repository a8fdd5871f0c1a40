import com.sun.net.httpserver.*;
import java.io.*;
import java.net.InetSocketAddress;
import java.nio.file.*;
import java.util.Properties;

/** Shop.java as an executable jar. Like Spring Boot, it reads application.properties in its working directory. */
public class ShopJar {
  static final String CLASSES = "classes=@@@@";

  public static void main(String[] args) throws IOException {
    Properties settings = new Properties();
    settings.load(new FileReader("application.properties"));
    byte[] start = (CLASSES + " setting=" + settings.getProperty("shop.setting") + " descriptor=0 named=0\n").getBytes();
    byte[] page = ShopJar.class.getResourceAsStream("/page.jsp").readAllBytes();

    HttpServer server = HttpServer.create(new InetSocketAddress(8080), 0);
    server.createContext("/", exchange -> {
      String path = exchange.getRequestURI().getPath();
      boolean exists = path.equals("/") || path.equals("/page.jsp");
      exchange.sendResponseHeaders(exists ? 200 : 404, 0);
      exchange.getResponseBody().write(path.equals("/") ? start : page);
      exchange.close();
    });
    server.createContext("/upload", exchange -> {
      Path file = Path.of("/srv/uploads", exchange.getRequestURI().getQuery());
      if (exchange.getRequestMethod().equals("PUT")) {
        Files.write(file, exchange.getRequestBody().readAllBytes());
      }
      boolean exists = Files.exists(file);
      exchange.sendResponseHeaders(exists ? 200 : 404, 0);
      if (exists) {
        Files.copy(file, exchange.getResponseBody());
      }
      exchange.close();
    });
    server.start();
  }
}
