import java.io.RandomAccessFile;
import java.nio.channels.FileChannel;

/** Has one request thread, which waits forever. It prints a line when that thread runs. */
public class Server {
    private static Object kept;

    public static void main(String[] args) throws Exception {
        String library = System.getProperty("map");
        if (library != null) {
            kept = new RandomAccessFile(library, "rw").getChannel().map(FileChannel.MapMode.READ_WRITE, 0, 1);
        }
        Thread.currentThread().setName("http-nio-8080-exec-1");
        System.out.println("ready");
        System.in.read();
    }
}
