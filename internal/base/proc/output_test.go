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

func TestTailBufferMasksUnknownPasswords(t *testing.T) {
	out := &TailBuffer{Limit: TailLimit}
	fmt.Fprintln(out, "no driver for jdbc:postgresql://db/x?user=u&password=hunter2")
	if got := out.String(); strings.Contains(got, "hunter2") || !strings.Contains(got, "no driver for") {
		t.Errorf("got %q", got)
	}
}
