package health

import (
	"strings"
	"testing"
)

func FuzzClassifyExitCode(f *testing.F) {
	f.Add(0, []byte("OK - all fine | time=1s\nlong text"))
	f.Add(2, []byte("\n\nCRITICAL"))
	f.Add(3, []byte(""))
	f.Add(127, []byte("\xff\x00not found"))
	f.Add(-1, []byte("|"))
	f.Fuzz(func(t *testing.T, code int, out []byte) {
		a := classifyExitCode(code, true, out)
		want, ok := map[int]Outcome{0: Pass, 1: Warn, 3: Skip, 126: Skip, 127: Skip}[code]
		if !ok {
			want = Fail
		}
		if a.Outcome != want {
			t.Errorf("exit code %d gave %s, want %s", code, a.Outcome, want)
		}
		if text := statusLine(out); strings.ContainsAny(text, "\n|") || len(text) > maxDetail {
			t.Errorf("%q gave %q", out, text)
		}
	})
}

func TestScriptOutputIsRedacted(t *testing.T) {
	a := classifyExitCode(2, false, []byte("cannot reach https://idm:hunter2|x@db/ by jdbc:x://db?user=u&password=hunter3\n"))
	if strings.Contains(a.Detail, "hunter") || !strings.Contains(a.Detail, "cannot reach https://idm:") {
		t.Errorf("got %q", a.Detail)
	}
}
