package installation

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"hacluster/resources"
)

func TestFilesThatAreNotComparedAreListed(t *testing.T) {
	connector := func(attributes string) string {
		return `<Server><Service><Connector SSLEnabled="true"><SSLHostConfig ` + attributes + `/></Connector></Service></Server>`
	}
	withResources := func(element string) tree {
		return tree{"webapps/a/WEB-INF/web.xml": "", "conf/context.xml": "<Context><Resources>" + element + "</Resources></Context>"}
	}
	for name, c := range map[string]struct {
		files   tree
		options string
		want    string
	}{
		"nothing":             {files: tree{}},
		"jars":                {files: tree{"bin/setenv.sh": "CLASSPATH=$CLASSPATH:/x/a.jar:/x/lib/*:@/lib/b.jar:/x/classes"}, want: "/x/a.jar, /x/lib"},
		"unknown jars":        {files: tree{"bin/setenv.sh": "CLASSPATH=$(pwd)/a.jar"}, want: "the files that are named in CLASSPATH"},
		"resources":           {files: withResources(`<PreResources base="/x/pre"/><PostResources base="/x/post"/>`), want: "/x/post, /x/pre"},
		"compared resources":  {files: withResources(`<PreResources base="${catalina.base}/conf/a"/>`)},
		"enclosing resources": {files: withResources(`<PreResources base="${catalina.base}"/>`), want: "the other files in DIR"},
		"password":            {files: tree{"conf/server.xml": connector(`certificateKeyPasswordFile="/x/pw"`)}, want: "/x/pw"},
		"compared password":   {files: tree{"conf/server.xml": connector(`certificateKeystorePasswordFile="conf/pw"`)}},
		"revocation list":     {files: tree{"conf/server.xml": connector(`certificateRevocationListFile="/x/crl"`)}, want: "/x/crl"},
		"argument file":       {files: tree{}, options: "-Xmx1g @/x/args", want: "/x/args, the files that are named in /x/args"},
		"another base":        {files: tree{"bin/setenv.sh": "CATALINA_BASE=/x"}, want: "/x/conf, /x/webapps"},
		"the same base":       {files: tree{"bin/setenv.sh": "export CATALINA_BASE=@/"}},
	} {
		dir := tree{"conf/server.xml": serverWithHost("", "")}.writeTo(t, newProtectedDir(t))
		c.files.writeTo(t, dir)
		unit := resources.StartCheck{Command: []string{dir + "/bin/startup.sh"}, Env: map[string]string{"CATALINA_OPTS": c.options, "JAVA_HOME": "/none"}}
		omitted := slices.Sorted(maps.Keys(Describe(unit, resources.Spec{Name: "app"}).Omitted))
		if got := strings.ReplaceAll(strings.Join(omitted, ", "), dir, "DIR"); got != c.want {
			t.Errorf("%s: omitted %q, want %q", name, got, c.want)
		}
	}
}
