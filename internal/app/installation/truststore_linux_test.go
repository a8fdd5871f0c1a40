package installation

import (
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"hacluster/internal/app/java"
	"hacluster/resources"
)

func TestImportsAreFoundAmongAliasesWithoutAMark(t *testing.T) {
	var all []java.TrustedCertificate
	public, built := map[string]bool{}, time.Unix(1e9, 0)
	add := func(alias string, after time.Duration, isPublic bool) {
		all = append(all, java.TrustedCertificate{Alias: alias, AddedAt: built.Add(after), DER: []byte(alias)})
		public[Fingerprint([]byte(alias))] = isPublic
	}
	for i := range 30 {
		add(fmt.Sprint("cn=root ", i), time.Duration(i)*time.Second, true)
	}
	add("only the vendor has it", time.Minute, false)
	add("anchor", 0, true)
	add("ldap", time.Hour, false)
	add("public root that this Java lacked", 2*time.Hour, true)

	var got []string
	for _, c := range findImported(all, public, map[string]bool{Fingerprint([]byte("anchor")): true}).Imported {
		got = append(got, c.Alias)
	}
	if want := []string{"anchor", "ldap", "public root that this Java lacked"}; !slices.Equal(got, want) {
		t.Errorf("imported: %q, want %q", got, want)
	}
}

func TestCopyOfCacertsIsListedAsNotCompared(t *testing.T) {
	dir := tree{"java/bin/java": ""}.writeTo(t, t.TempDir())
	in := describeCommand(dir, "@/java/bin/java -Djavax.net.ssl.trustStore=/etc/shop/cacerts -jar shop.jar")
	if in.Omitted["/etc/shop/cacerts"] == "" {
		t.Errorf("omitted: %q", in.Omitted)
	}
}

func TestTrustStoreMustBeInUseAndRootsAlone(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	for _, c := range []struct {
		script, option, want string
		isOmitted            bool
	}{
		{script: "true", want: "/java/lib/security/cacerts"},
		{script: "mv java/lib/security/cacerts system && ln -s ../../../system java/lib/security/cacerts", want: "/system"},
		{script: "mkdir java/jre && mv java/lib java/jre", want: "/java/jre/lib/security/cacerts"},
		{script: "rm java/lib/security/cacerts", want: "/java/lib/security/cacerts"},
		{script: "ln -sf ../../../gone java/lib/security/cacerts", want: "/java/lib/security/cacerts"},
		{script: "mkdir java/jre && mv java/lib java/jre && rm java/jre/lib/security/cacerts", want: "/java/jre/lib/security/cacerts"},
		{script: "true", option: "-Djavax.net.ssl.trustStore=/etc/shop.jks"},
		{script: "true", option: "-Djavax.net.ssl.trustStore=/opt/java/lib/security/cacerts", want: "/java/lib/security/cacerts"},
		{script: "chown nobody java/lib/security/cacerts", isOmitted: true},
		{script: "chown nobody java/bin", isOmitted: true},
	} {
		dir := tree{"java/bin/java": "", "java/lib/security/cacerts": ""}.writeTo(t, newProtectedDir(t))
		runScript(t, dir, c.script)
		if c.want != "" {
			c.want = dir + c.want
		}
		in := Describe(resources.StartCheck{Command: []string{dir + "/java/bin/java", c.option, "-jar", dir + "/shop.jar"}}, resources.Spec{})
		if _, isOmitted := in.Omitted[dir+"/java/lib/security/cacerts"]; in.TrustStore.Path != c.want || isOmitted != c.isOmitted {
			t.Errorf("%+v: the store is %+v. Omitted: %q", c, in.TrustStore, in.Omitted)
		}
	}
}
