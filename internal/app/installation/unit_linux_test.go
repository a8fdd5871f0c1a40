package installation

import (
	"os"
	"slices"
	"strings"
	"testing"

	"hacluster/resources"
)

func TestUnitIsComparedOnlyAsARegularFileOfRoot(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	dir := tree{"own.service": "", `a\x2db.service`: "", "writable.service": "", "open/a.service": ""}.writeTo(t, newProtectedDir(t))
	runScript(t, dir, "chown nobody open writable.service && ln -s /dev/null masked.service && ln -s own.service linked.service")

	for name, want := range map[string]bool{"own": true, `a\x2db`: true, "absent": true,
		"writable": false, "open/a": false, "masked": false, "linked": false} {
		path := dir + "/" + name + ".service"
		in := Describe(resources.StartCheck{Command: []string{"java", "-jar", dir + "/shop.jar"}, AdminUnits: []string{path}}, resources.Spec{})
		if _, isOmitted := in.Omitted[path]; in.IsUnit(path) != want || isOmitted == want {
			t.Errorf("%s should be compared: %t. Compared: %q. Omitted: %q", name, want, in.UnitFiles, in.Omitted)
		}
	}
}

func TestUnitRequirements(t *testing.T) {
	for service, want := range map[string][]string{
		"ExecStart=/opt/tomcat/bin/startup.sh\nExecStop=/opt/stop":                          {"/opt/tomcat/bin/startup.sh"},
		"ExecStart=\nExecStart=+/bin/sh /opt/run.sh":                                        {"/bin/sh", "/opt/run.sh"},
		"Environment=A=/a \\\n  \"JAVA_HOME=/opt/my java\"":                                 {"/opt/my java"},
		"Environment=JAVA_HOME=/old\n# Environment=JRE_HOME=/x\nEnvironment=JAVA_HOME=/new": {"/new"},
		"Environment=A=" + strings.Repeat("a", 3000) + "\nstray\nEnvironment=JAVA_HOME=/a":  {"/a"},
		"Environment=A=a \\\r\n# JRE_HOME=/old \\\r\n JAVA_HOME=/a\r":                       {"/a"},
		"ExecStart=/old/run\nExecStart=\nExecStart=/new/run\n[Install]\nExecStart=/x":       {"/new/run"},
		"ExecStartPre=-/opt/optional\nExecStart=java -jar /opt/shop.jar":                    nil,
		"ExecStart=/opt/%i/bin/run\nEnvironment=JAVA_HOME=${BASE}/java":                     nil,
	} {
		if got := ListUnitRequirements([]byte("[Service]\n" + service + "\n")); !slices.Equal(got, want) {
			t.Errorf("%q requires %q, want %q", service, got, want)
		}
	}
}

func FuzzUnitRequirements(f *testing.F) {
	f.Add([]byte("[Service]\nEnvironment='JAVA_HOME=/a' \\\n B=c\nExecStart=!/bin/sh /run.sh\n"))
	f.Fuzz(func(t *testing.T, unit []byte) {
		for _, path := range ListUnitRequirements(unit) {
			if !IsLiteralPath(path) {
				t.Errorf("%q is no path", path)
			}
		}
	})
}
