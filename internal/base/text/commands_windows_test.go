package text

import "testing"

func TestInstallPackageCommandRejectsDowngrade(t *testing.T) {
	for _, c := range []struct {
		version   string
		downgrade bool
		want      string
	}{{"v1.1.0", false, "msiexec /i had-1.1.0-windows-amd64.msi"}, {"v1.1.0", true, ""}, {"v1.1.0-rc.1", false, ""}} {
		if got := InstallPackageCommand(c.version, c.downgrade); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

// Without quotes, a name with a space would be two arguments.
func TestServiceNamesAreQuoted(t *testing.T) {
	for name, want := range map[string]string{
		"Tomcat10":            "Start-Service Tomcat10",
		"Tomcat10.service":    "Start-Service Tomcat10",
		"Apache HTTP $1":      "Start-Service 'Apache HTTP $1'",
		"the colleague's own": "Start-Service 'the colleague''s own'",
	} {
		if got := StartCommand(name); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
