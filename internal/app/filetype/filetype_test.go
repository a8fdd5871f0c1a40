package filetype

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// These lists are from version 2.3. With any other selection, a file that it has accepted could prevent a move.
func TestSelectionIsThatOfThePreviousRelease(t *testing.T) {
	for traits, list := range map[Type]string{
		HasValues:          "xml properties sh bat conf cfg config env ini json service toml yaml yml",
		Loaded:             "jar war class so dll sh bat xml properties policy conf cfg config env ini json toml yaml yml pem crt cer key jks keystore truststore p12 pfx",
		OfOption:           "xml properties yml yaml conf config cfg ini toml policy security groovy env jar jks jceks bcfks p12 pfx pem crt cer key keytab keystore truststore",
		InWebInf:           "xml properties yml yaml conf",
		Opaque:             "jar jks keystore truststore p12 pfx pem crt cer key",
		Unlisted:           "log pid tmp lock",
		Installed:          "jar war class so sh jsp jspx jspf php py pyc jsa",
		Handwritten:        "xml properties yml yaml toml conf cfg ini env policy pem crt key jks p12 pfx html htm css js",
		Byproduct:          "out err ser session hprof jfr",
		Bytecode:           "jar war class",
		Page:               "php jsp jspx jspf tag xhtml html htm js mjs css map png jpg jpeg gif svg ico webp woff woff2 ttf",
		Output | Temporary: "log out err pid lock lck tmp hprof jfr trace dump sock",
		Temporary | Cache:  "tmp lck lock pid cache",
	} {
		want, pattern := strings.Fields(list), regexp.MustCompile(Pattern(traits)+"$")
		for _, extension := range want {
			if !Of("/a.b/C." + strings.ToUpper(extension)).Is(traits) {
				t.Errorf("%s is missing among %s", extension, list)
			}
		}
		for extension := range byExtension {
			isWanted := slices.Contains(want, strings.TrimPrefix(extension, "."))
			if extension != "" && (Of("a"+extension).Is(traits) != isWanted || pattern.MatchString("a"+extension) != isWanted) {
				t.Errorf("%s among %s: want %t", extension, list, isWanted)
			}
		}
	}
}

func TestKeyRole(t *testing.T) {
	for path, want := range map[string]Type{"/live/privkey.pem": PrivateKey, "/keys/cert.pem": Certificate, "a.KEY": PrivateKey, "a.cert": Certificate,
		"/conf/keystore": Keystore, "/home/.keystore": Keystore, "a.jceks": Keystore, "a.truststore": 0, "server.xml": 0} {
		if got := KeyRole(path); got != want {
			t.Errorf("%s has role %d, want %d", path, got, want)
		}
	}
}
