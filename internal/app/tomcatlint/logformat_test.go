package tomcatlint

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestOtherLogFormatIsNamed(t *testing.T) {
	for recording, want := range map[string]bool{"json-formatter": true, "sessions-catalina": false} {
		log, err := os.ReadFile("../../../resources/tomcat/testdata/" + recording + ".log")
		if err != nil {
			t.Fatal(err)
		}
		base := t.TempDir()
		if err := os.CopyFS(base, fstest.MapFS{"conf/server.xml": {Data: []byte("<Server/>")}, "logs/catalina.1.log": {Data: append(log, log...)}}); err != nil {
			t.Fatal(err)
		}

		found := process{options: []string{"-Dcatalina.base=" + base}}.inspect(nil)
		findings := CheckTomcats(map[string]Facts{"n1": {Tomcats: []Tomcat{found}}}, nil)
		if got := strings.Contains(findings[0].Text, "OneLineFormatter"); got != want {
			t.Errorf("%s: %+v", recording, findings)
		}
	}
}
