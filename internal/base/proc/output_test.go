package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestLogIsRotatedWhileItIsWritten(t *testing.T) {
	name := filepath.Join(t.TempDir(), "x.log")
	w, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o640)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	size := func(n string) int64 {
		st, err := os.Stat(n)
		if err != nil {
			return -1
		}
		return st.Size()
	}
	for step, c := range []struct{ write, log, old int64 }{{100, 100, -1}, {1, 0, 101}, {40, 40, 101}, {500, 0, 200}} {
		fmt.Fprint(w, strings.Repeat("x", int(c.write)))
		if err := rotateLog(name, 100); err != nil {
			t.Fatal(err)
		}
		if size(name) != c.log || size(name+".1") != c.old {
			t.Fatalf("step %d: got %d and %d bytes, want %d and %d", step, size(name), size(name+".1"), c.log, c.old)
		}
	}
}

func FuzzTailBuffer(f *testing.F) {
	f.Add("one\x00two\n\x1b[31m", 10)
	f.Fuzz(func(t *testing.T, s string, n int) {
		out := &TailBuffer{Limit: 16}
		for rest := s; rest != ""; {
			k := min(len(rest), 1+max(0, n%32))
			out.Write([]byte(rest[:k]))
			rest = rest[k:]
		}
		if got := out.String(); len(out.buf) > 16 || strings.ContainsAny(got, "\n\x00\x1b") || !utf8.ValidString(got) {
			t.Fatalf("got %q", got)
		}
	})
}

func TestLastErrorLine(t *testing.T) {
	const bind = "testservice: listening for HTTP: bind: address already in use"
	const caused = "Caused by: java.net.BindException: Address already in use"
	const sql = "Caused by: org.postgresql.util.PSQLException: Connection to db1:5432 refused."
	for log, want := range map[string]string{
		sql + "\nCaused by: java.net.ConnectException: Connection refused": sql,
		"":                              "",
		"serving node=a on [::]:8080\n": "",
		"starting\n" + bind + "\n":      bind,
		"org.apache.catalina.LifecycleException: Protocol handler initialization failed\n" +
			"\tat org.apache.catalina.connector.Connector.initInternal(Connector.java:1)\n" + caused +
			"\n\tat sun.nio.ch.Net.bind0(Native Method)\nINFO Server startup in [201] milliseconds\n": caused,
		"error: of the run before" + strings.Repeat("\nfine", ErrorSearchLines): "",
		"error \x1b[31mred\x00\xff": "error [31mred ?",
		"error " + strings.Repeat("x", 200): "error " + strings.Repeat("x",
			maxErrorLineLength-9) + "...",
	} {
		if got := LastErrorLine(log); got != want {
			t.Errorf("%q: got %q, want %q", log, got, want)
		}
	}
}

func TestSummarizeFailedRun(t *testing.T) {
	const parse = "org.xml.sax.SAXParseException; systemId: file:/conf/server.xml; lineNumber: 3"
	const last = "Cannot start server. Server instance is not configured."
	trace := strings.Repeat("\tat a.b.C.d(C.java:1)\n", 40)
	for log, want := range map[string]string{
		"": "",
		"-XX:+ExitOnOutOfMemoryError\nParse fatal error\n" + parse + "\n" + trace + last + "\n": parse + " ... " + last,
		"starting\n" + parse + "\n":                               parse,
		parse + "\n" + strings.Repeat(trace, 5) + last:            last, // The beginning of the run is unknown.
		"Existing PID file found during start.\nStart aborted.\n": "Existing PID file found during start. Start aborted.",
	} {
		if got := SummarizeFailedRun(log); got != want {
			t.Errorf("%q: got %q, want %q", log, got, want)
		}
	}
}

func FuzzLastErrorLine(f *testing.F) {
	f.Add("error\nat x\n\xff")
	f.Fuzz(func(t *testing.T, log string) {
		if got := LastErrorLine(log); strings.ContainsAny(got, "\n\x1b\x00") || !utf8.ValidString(got) ||
			len(got) > maxErrorLineLength {
			t.Errorf("%q", got)
		}
	})
}

func TestTailBufferMasksUnknownPasswords(t *testing.T) {
	out := &TailBuffer{Limit: TailLimit}
	fmt.Fprintln(out, "no driver for jdbc:postgresql://db/x?user=u&password=hunter2")
	if got := out.String(); strings.Contains(got, "hunter2") || !strings.Contains(got, "no driver for") {
		t.Errorf("got %q", got)
	}
}
