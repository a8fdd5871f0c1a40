package installation

import (
	"strings"
	"testing"

	"hacluster/resources"
)

func TestStopThatSystemdDoesNotAwait(t *testing.T) {
	const withPID = "CATALINA_PID=/run/tomcat.pid"
	for _, c := range []struct {
		stop, setenv, port string
		want               bool
	}{
		{"/opt/bin/shutdown.sh", "", "8005", true},
		{"/opt/bin/shutdown.sh", withPID, "8005", true},
		{"/opt/bin/catalina.sh stop 60", "", "8005", true},
		{"/bin/su tomcat -c /opt/bin/catalina.sh stop 10 -force", withPID, "-1", true},
		{"/opt/bin/shutdown.sh 60 -force", withPID, "8005", false},
		{"/opt/bin/shutdown.sh", "", "-1", false},
		{"/bin/sh -c /opt/bin/shutdown.sh; tail --pid=$MAINPID -f /dev/null", "", "8005", false},
		{"/bin/kill $MAINPID", "", "8005", false},
		{"", "", "8005", false},
	} {
		dir := tree{"conf/server.xml": `<Server port="` + c.port + `"/>`, "bin/setenv.sh": c.setenv}.writeTo(t, t.TempDir())
		in := Describe(resources.StartCheck{Command: []string{dir + "/bin/startup.sh"}, Stop: strings.Fields(c.stop)}, resources.Spec{})
		if in.Kind != Tomcat || (in.UnawaitedStop != "") != c.want {
			t.Errorf("%+v: the unawaited stop is %q", c, in.UnawaitedStop)
		}
	}
}
