package installation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func describeSetenv(t *testing.T, script string) (in Installation, dir string) {
	dir = tree{"conf/server.xml": serverWithHost("", ""), "bin/setenv.sh": "D=$(readlink -f /srv/conf)\n" + script}.writeTo(t, newProtectedDir(t))
	return describeCommand(dir, startTomcat), dir
}

func listNamedFiles(in Installation) string {
	return strings.Join(slices.Sorted(maps.Keys(in.NamedFiles)), " ")
}

func TestKnownFilesOfOptionsAreFound(t *testing.T) {
	for script, want := range map[string]string{
		`CATALINA_OPTS=-Dspring.config.location=optional:file:/x/a.yml`:              "/x/a.yml",
		`CATALINA_OPTS=-Dconfig=file:/x/my%20app.xml`:                                "/x/my app.xml",
		`CATALINA_OPTS="-Dconfig=/x/my\ app.xml"`:                                    "/x/my app.xml",
		`CATALINA_OPTS="-Dconfig=\"/x/o'neil.xml\""`:                                 "/x/o'neil.xml",
		`CATALINA_OPTS="-Dconfig=/x/a.xml -Dconfig=/x/b.xml"`:                        "/x/b.xml",
		`case "$1" in start|run) CATALINA_OPTS="-Dconfig=/x/a.xml";; esac`:           "/x/a.xml",
		`if [ "$(hostname)" != x ]; then JAVA_OPTS="$JAVA_OPTS -Dconfig=/x/a"; fi`:   "/x/a",
		`JAVA_OPTS=-Dconfig=/x/a.xml; a && JAVA_OPTS="$JAVA_OPTS -Dconfig=/x/b.xml"`: "/x/a.xml /x/b.xml",
		`JAVA_OPTS=-Dconfig=/x/a.xml; a && return; JAVA_OPTS=-Dconfig=/x/b.xml`:      "/x/a.xml /x/b.xml",
		`a && SHOP_CONFIG=/x/a.xml || SHOP_CONFIG=/x/b.xml`:                          "/x/a.xml /x/b.xml",
	} {
		in, dir := describeSetenv(t, script)
		delete(in.NamedFiles, dir)
		maps.DeleteFunc(in.NamedFiles, func(path string, _ NamedFile) bool { return !strings.HasPrefix(path, "/x/") })
		if got := listNamedFiles(in); got != want || len(in.Omitted) > 0 {
			t.Errorf("%s: got %q, and omitted %q", script, got, in.Omitted)
		}
	}
}

// Viewers and the witness see the list, and a password can look like a path.
func TestUnknownFilesOfOptionsAreListed(t *testing.T) {
	const all = "CATALINA_OPTS"
	for script, want := range map[string]string{
		`CATALINA_OPTS=-Dlog4j.configurationFile=file:$D/log4j2.xml`:     "log4j.configurationFile",
		`CATALINA_OPTS=-Dapp.config=$D/app.json`:                         "app.config",
		`CATALINA_OPTS=-Ddb.password.file=$D/tulip`:                      "db.password.file",
		`CATALINA_OPTS=-Dapp.config=$(readlink -f x)`:                    "app.config",
		`a && F=/a || F=/b; CATALINA_OPTS=-Dapp.config=$F/app.xml`:       "app.config",
		`CATALINA_OPTS=-Dapp.config=/x/a:b.xml`:                          "app.config",
		`CATALINA_OPTS=-Ddb.pw=/Xk3$D.Qm9`:                               "db.pw",
		`CATALINA_OPTS="-Dapp.config=/x/*.xml"`:                          "app.config",
		`CATALINA_OPTS="$CATALINA_OPTS $(cat jvm.opts) $(cat more)"`:     all,
		`while read l; do CATALINA_OPTS="$CATALINA_OPTS $l"; done <opts`: all,
		`add() { CATALINA_OPTS="$CATALINA_OPTS -D$1"; }; add a=/x/a.xml`: all,
		`A=(-Da=/x/a.xml); CATALINA_OPTS="${A[*]}"`:                      all,
	} {
		if in, _ := describeSetenv(t, script); len(in.Omitted) != 1 || in.Omitted["the files that are named in "+want] == "" {
			t.Errorf("%s: omitted %q", script, in.Omitted)
		}
	}
}

func TestHarmlessScriptIsNotListed(t *testing.T) {
	in, _ := describeSetenv(t, `CONF=$D; FILE=$(mktemp); CLASSPATH=$CLASSPATH:/x/classes; PATH=$D/bin:$PATH
a && HEAP=1g || HEAP=2g
a && GC="-XX:+UseG1GC -XX:+UseStringDeduplication"
JAVA_OPTS="$JAVA_OPTS $EXTRA_OPTS $GC -Xms$HEAP -Xmx$(free) -Xlog:gc:$D/gc.txt -Dnode=$(hostname) -Dhost=$(hostname).example.com"
JAVA_OPTS="$JAVA_OPTS -Daudit=/srv/audit.log.$(date) -Dtrace=$D/a-$(date).log -Dlog.file=$(name) -Dconfig.dir=$D/conf -Dshop.home=$D"
JAVA_OPTS="$JAVA_OPTS -Ddb.password=$(cat pw) -Djavax.net.ssl.keyStorePassword=$(cat pw) -DjarsToSkip=*.jar,a*.jar"
JAVA_OPTS="$JAVA_OPTS -Dapp.config=http://$(hostname)/a.xml,optional:classpath:/a.yml,classpath*:b.xml -Dother.config= -Da=$D/a.xml.log"
OTHER_OPTS="$OTHER_OPTS -Da=/x/a.xml"`)
	if len(in.Omitted) > 0 {
		t.Errorf("omitted %q", in.Omitted)
	}
}

func TestRepeatedValuesTakeLimitedWork(t *testing.T) {
	for _, value := range []string{strings.Repeat("/a,", 1360), strings.Repeat(strings.Repeat("/a", 500)+",", 4)} {
		script := "v=" + value
		for i := range 200 {
			script += fmt.Sprintf("\na%d=$v", i)
		}
		if in, _ := describeSetenv(t, script); in.Omitted["further files in options and variables"] == "" {
			t.Errorf("%.9s: omitted %q", value, in.Omitted)
		}
	}
}

func TestLongChainOfLinksIsNotFollowed(t *testing.T) {
	in, dir := describeSetenv(t, "JAVA_OPTS=-Dconfig=@/link")
	runScript(t, dir, "touch file; ln -s "+strings.Repeat("bin/../", 500)+"file link")
	if found := in.InspectNamedFiles(); len(found) != 1 || found[0].Info != nil {
		t.Errorf("got %+v", found)
	}
}
