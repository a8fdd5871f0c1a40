package driver

import (
	"testing"

	"hacluster/resources"
)

// Every user with read access sees the event log, so it must not reveal the environment of a service.
func TestMaskSecrets(t *testing.T) {
	s := resources.Spec{Kind: resources.KindProcess, Group: "g", Name: "app", StateDir: t.TempDir(),
		Env:          map[string]string{"PASSWORD": "s3cret", "HAD_RESOURCE": "tomcat"},
		ProbeSecrets: map[string]string{"page.X-Api": "k3y-of-probe"}}
	for said, want := range map[string]string{
		"cannot serve k3y-of-probe in org.apache.tomcat":         "cannot serve $page.X-Api in org.apache.tomcat",
		"login failed for idm:s3cret":                            "login failed for idm:$PASSWORD",
		"no such driver for jdbc:postgresql://idm:geheim@db/idm": "no such driver for jdbc:postgresql://idm:(hidden)@db/idm",
	} {
		if got := MaskSecrets(said, s); got != want {
			t.Errorf("got %q", got)
		}
	}
}
