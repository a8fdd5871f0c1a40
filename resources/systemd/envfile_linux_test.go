package systemd

import (
	"maps"
	"strings"
	"testing"
)

const sampleEnvironmentFile = `#A=comment
; A=comment
A=first
A = -Da=1 -Db="2" # no comment 
export B=ignored
no assignment
C="$A \"x\" \
y" 'z
z'
D=a\
b\$
E=
`

func TestEnvironmentFileIsNoShellScript(t *testing.T) {
	want := map[string]string{"A": `-Da=1 -Db="2" # no comment`, "C": "$A \"x\" yz\nz", "D": "ab$", "E": ""}
	if got := parseEnvironmentFile(sampleEnvironmentFile); !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func FuzzParseEnvironmentFile(f *testing.F) {
	f.Add(sampleEnvironmentFile)
	f.Fuzz(func(t *testing.T, content string) {
		for name, value := range parseEnvironmentFile(content) {
			if name == "" || strings.ContainsAny(name, "= \n") || len(value) > len(content) {
				t.Errorf("%q=%q", name, value)
			}
		}
	})
}
