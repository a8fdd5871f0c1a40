import java.io.File;
import java.net.InetSocketAddress;
import java.nio.file.Path;
import java.sql.*;
import org.apache.lucene.document.*;
import org.apache.lucene.index.*;
import org.apache.lucene.store.FSDirectory;
import org.apache.zookeeper.*;
import org.apache.zookeeper.server.*;
import org.apache.zookeeper.server.persistence.FileTxnSnapLog;

/**
 * "Writer write KIND DIRECTORY" stores the records 1, 2, 3 and so on, and prints the number of each after its commit.
 * "Writer check KIND DIRECTORY" opens the directory, fails if it is damaged, and prints the number of records.
 */
public class Writer {
    interface Store {
        void add(int record) throws Exception;
    }

    static final String TEXT = "0123456789".repeat(400);

    public static void main(String[] args) throws Exception {
        String kind = args[1], dir = args[2];
        if (args[0].equals("check")) {
            System.out.println(kind.equals("lucene") ? checkLucene(dir) : kind.equals("zookeeper") ? checkZooKeeper(dir) : checkSQL(kind, dir));
            Runtime.getRuntime().halt(0);
        }
        Store store = kind.equals("lucene") ? openLucene(dir) : kind.equals("zookeeper") ? openZooKeeper(dir) : openSQL(kind, dir);
        for (int record = 1; ; record++) {
            store.add(record);
            System.out.println(record);
            Thread.sleep((long) (Math.random() * 100));
        }
    }

    static void require(boolean condition, String failure) {
        if (!condition) {
            System.err.println(failure);
            Runtime.getRuntime().halt(1);
        }
    }

    // With these options, a commit survives the death of the process.
    static Connection connect(String kind, String dir) throws Exception {
        Class.forName(kind.equals("h2") ? "org.h2.Driver" : kind.equals("hsqldb") ? "org.hsqldb.jdbc.JDBCDriver" : "org.apache.derby.jdbc.EmbeddedDriver");
        return DriverManager.getConnection(
                kind.equals("h2") ? "jdbc:h2:" + dir + "/db;WRITE_DELAY=0"
                : kind.equals("hsqldb") ? "jdbc:hsqldb:file:" + dir + "/db;hsqldb.write_delay=false;hsqldb.lock_file=false;hsqldb.default_table_type=cached;hsqldb.log_size=1"
                : "jdbc:derby:" + dir + "/db;create=true");
    }

    static Store openSQL(String kind, String dir) throws Exception {
        Connection db = connect(kind, dir);
        Statement sql = db.createStatement();
        sql.execute("create table records (id int primary key, body varchar(4000))");
        sql.execute("create table total (n int)");
        sql.execute("insert into total values (0)");
        db.setAutoCommit(false);
        return record -> {
            sql.execute("insert into records values (" + record + ", '" + TEXT + "')");
            sql.execute("update total set n = n + 1");
            db.commit();
        };
    }

    static int checkSQL(String kind, String dir) throws Exception {
        Statement sql = connect(kind, dir).createStatement();
        int count = 0;
        for (ResultSet rows = sql.executeQuery("select id, body from records order by id"); rows.next(); ) {
            require(rows.getInt(1) == ++count && rows.getString(2).equals(TEXT), "record " + count + " is damaged");
        }
        ResultSet total = sql.executeQuery("select n from total");
        require(total.next() && total.getInt(1) == count, "a transaction is torn");
        if (kind.equals("derby")) {
            sql.executeQuery("values syscs_util.syscs_check_table('APP', 'RECORDS')").next();
        }
        return count;
    }

    static Store openLucene(String dir) throws Exception {
        IndexWriter index = new IndexWriter(FSDirectory.open(Path.of(dir)), new IndexWriterConfig());
        return record -> {
            Document document = new Document();
            document.add(new TextField("body", record + " " + TEXT, Field.Store.YES));
            index.addDocument(document);
            index.commit();
        };
    }

    static int checkLucene(String dir) throws Exception {
        require(new CheckIndex(FSDirectory.open(Path.of(dir))).checkIndex().clean, "the index is damaged");
        return DirectoryReader.open(FSDirectory.open(Path.of(dir))).numDocs();
    }

    static Store openZooKeeper(String dir) throws Exception {
        System.setProperty("zookeeper.snapCount", "200");
        ServerCnxnFactory listener = ServerCnxnFactory.createFactory(new InetSocketAddress("127.0.0.1", 0), 10);
        listener.startup(new ZooKeeperServer(new File(dir), new File(dir), 10000));
        ZooKeeper client = new ZooKeeper("127.0.0.1:" + listener.getLocalPort(), 120000, event -> {});
        return record -> client.create("/" + record, TEXT.getBytes(), ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.PERSISTENT);
    }

    static int checkZooKeeper(String dir) throws Exception {
        ZKDatabase db = new ZKDatabase(new FileTxnSnapLog(new File(dir), new File(dir)));
        db.loadDataBase();
        int count = db.getNode("/").getChildren().size() - 1; // One child is /zookeeper.
        for (int record = 1; record <= count; record++) {
            require(new String(db.getNode("/" + record).getData()).equals(TEXT), "record " + record + " is damaged");
        }
        return count;
    }
}
