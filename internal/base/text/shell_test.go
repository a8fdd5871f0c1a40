package text

import (
	"os/exec"
	"runtime"
	"strings"
	"testing"
)

func TestQuotedPathIsOneWordForTheShell(t *testing.T) {
	bash, err := exec.LookPath("bash")
	if err != nil || runtime.GOOS == "windows" {
		t.Skip("needs bash")
	}
	for _, path := range []string{"/etc/a.xml", "/*", "/{a,b}", "/a  b", "/a\nb", "/$(echo x)", "/`echo x`", "/a'; echo x '", `/a\`, "/a\"!!",
		"/\x1b[2J", "/ä1", "/\u202ea", "/2027-01-01T00:00:00Z"} {
		word := QuotePath(path)
		if OneLine(word) != word || strings.ContainsAny(word, " `:") {
			t.Errorf("a message would change %s", word)
		}
		if got, err := exec.Command(bash, "-c", "printf '<%s>' "+word).Output(); string(got) != "<"+path+">" {
			t.Errorf("%s becomes %q: %v", word, got, err)
		}
	}
	for _, path := range []string{"", "--from", `C:\a`, "/a\ufffd", "/a\xff"} {
		if words := QuotePaths([]string{"/a", path}); words != "" {
			t.Errorf("%q becomes %s", path, words)
		}
	}
}
