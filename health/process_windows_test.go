package health

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestProcessOnWindows(t *testing.T) {
	own := filepath.Base(os.Args[0])
	file := filepath.Join(t.TempDir(), "pid")
	if err := os.WriteFile(file, fmt.Appendln(nil, os.Getpid()), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		spec Spec
		want Outcome
		says string
	}{
		{Spec{Process: strings.ToUpper(own)}, Pass, "is running"},
		{Spec{Process: strings.TrimSuffix(own, ".exe")}, Pass, "is running"},
		{Spec{Process: "nobody.exe"}, Fail, `no process named "nobody.exe"`},
		{Spec{PIDFile: file}, Pass, "is running"},
		{Spec{PIDFile: file, Process: own}, Pass, "is running"},
		{Spec{PIDFile: file, Process: "nobody"}, Fail, `expected "nobody"`},
		{Spec{PIDFile: file + ".none"}, Fail, "does not exist"},
	} {
		c.spec.Kind = KindProcess
		expect(t, runCheck(t, c.spec), c.want, c.says)
	}
}
