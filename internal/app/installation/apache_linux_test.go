package installation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

func TestFilesOfApacheDirectives(t *testing.T) {
	inModule := func(lines string) string { return "<IfModule m>\n" + lines + "\n</IfModule>\n" }
	const key = "SSLCertificateKeyFile ${K}"
	var manyValues string
	for i := range 20 {
		manyValues += inModule(fmt.Sprint("Define K ", i))
	}

	// The results are the files that must exist, those that are compared if they exist, and those that are listed.
	for config, want := range map[string]string{
		"Define K a\n" + inModule("Define K b") + key:                                      "[] [a b] []",
		"Define K a\n" + inModule("Define K b\n"+key):                                      "[b] [] []",
		"Define K a\n" + inModule("Define K b") + "Define K c\n" + key:                     "[c] [] []",
		"Define D a\n" + inModule("Define D b") + "Define K ${D}/k\n" + key:                "[] [a/k b/k] []",
		"<IfFile a>\nDefine K a\n</IfFile>\n<IfFile !a>\nDefine K b\n</IfFile>\n" + key:    "[] [a b] []",
		inModule("Define T") + "Define K a\n<IfDefine T>\nDefine K b\n</IfDefine>\n" + key: "[] [a b] []",
		inModule("Define K a") + key:                                                       "[a] [] []",
		manyValues + key:                                                                   "[] [] [the files that are named in sslcertificatekeyfile]",
		"SSLCertificateFile \"o'neil.pem\"\nSSLCertificateKeyFile o'neil.key":              "[o'neil.pem o'neil.key] [] []",
		"AuthDBMUserFile u": "[] [u u.db u.dir u.pag] []",
		"RewriteMap a txt:map\nRewriteMap b int:tolower\nRewriteMap c \"prg:/usr/bin/map -x\"":   "[] [map] []",
		"SSLCARevocationFile crl\nSSLCACertificatePath ca\nSSLCACertificatePath /etc/ssl/certs/": "[] [] [ca crl]",
	} {
		dir := tree{"conf/httpd.conf": config}.writeTo(t, newProtectedDir(t))
		in := describeCommand(dir, startApache)
		got := fmt.Sprint(in.TLSFiles, slices.Sorted(maps.Keys(in.NamedFiles)), slices.Sorted(maps.Keys(in.Omitted)))
		if got = strings.ReplaceAll(got, dir+"/", ""); got != want {
			t.Errorf("%.90q: got %s, want %s", config, got, want)
		}
	}
}

func TestIncludeEndsAtALoopOfLinks(t *testing.T) {
	dir := tree{"conf/httpd.conf": "Include sites", "sites/z.conf": "JkMountFile mounts"}.writeTo(t, newProtectedDir(t))
	runScript(t, dir, "ln -s . sites/a; ln -s . sites/b")
	if in := describeCommand(dir, startApache); len(in.Omitted) > 0 || !isCompared(in, dir+"/mounts") {
		t.Errorf("got %q, and omitted %.200q", in.Paths, fmt.Sprint(in.Omitted))
	}
}

func TestServerNamesOfApache(t *testing.T) {
	dir := tree{"httpd.conf": "ServerName https://a.example:443\n<VirtualHost *>\nservername b.example\n</VirtualHost>\nServerName ${X}"}.writeTo(t, newProtectedDir(t))
	if got := describeCommand(dir, "httpd -d @").ServerNames; !slices.Equal(got, []string{"a.example", "b.example"}) {
		t.Errorf("got %q", got)
	}
}
