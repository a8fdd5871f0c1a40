package drift

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

func TestPropertiesAreComparedAsJavaReadsThem(t *testing.T) {
	sum := func(text string) string {
		entries, isText := parseEntries("a.properties", []byte(text), false)
		if !isText {
			return checksum([]byte(text))
		}
		sum, _ := hashEntries("a.properties", entries, nil)
		return sum
	}
	for _, c := range []struct {
		one, other string
		isEqual    bool
	}{
		{`url=jdbc\:db`, "url = jdbc:db", true},
		{`a\:b=\u00e4`, "a\\:b : \xe4", true},
		{"dir=C:\\\\data\\\\\n#one\n", "dir=C:\\\\data\\\\\n#other\n", true},
		{"a=1", "a=1 ", false},
		{`a=\u20ac`, "a=€", false},
		{`a=\ud83d\ude00`, `a=\ud83d\ude01`, false},
		{`dir=C:\users\a`, `dir=C:\users\b`, false}, // Java rejects both.
	} {
		if (sum(c.one) == sum(c.other)) != c.isEqual {
			t.Errorf("%q equals %q: %v", c.one, c.other, !c.isEqual)
		}
	}

	// Stored histories and other members hash the bytes of each value.
	for _, value := range []string{"plain", "ä€", "\xe4"} {
		if want := checksum([]byte("a\x00" + checksum([]byte(value)) + "\n")); sum("a="+value) != want {
			t.Errorf("the checksum of %q has changed", value)
		}
	}
}

func TestNewParserMakesNoRevision(t *testing.T) {
	const file = "conf/db.properties"
	for name, c := range map[string]struct {
		savedAgo time.Duration
		want     string
	}{
		"unchanged since the history was saved": {-time.Hour, "db.properties behind"},
		"changed during the upgrade":            {time.Hour, "db.properties ahead"},
	} {
		t.Run(name, func(t *testing.T) {
			p := newTomcatPair(t)
			p.n1.write(t, file, `url=jdbc\:old`)
			p.n2.write(t, file, `url=jdbc\:old`)
			p.scan()
			p.n1.write(t, file, `url=jdbc\:new`)
			p.scan()
			p.expect("db.properties behind")

			// Version 2.2 has left another checksum, and no version of its parser.
			h, key := p.n2.detector.histories["idm"], installedKey(p.n2.installed[0], p.n2.path(file))
			old := h.Files[key]
			old.Sum = "earlier"
			h.Files[key] = old
			text, err := json.Marshal(historyFile{Version: 1, Groups: map[string]*history{"idm": h}})
			p.must(err)
			p.must(os.WriteFile(p.n2.path("history.json"), text, 0o600))
			p.must(os.Chtimes(p.n2.path("history.json"), time.Time{}, time.Now().Add(-c.savedAgo)))

			p.n2.start(t, cluster.State{})
			p.expect(c.want)
			p.n2.write(t, file, "url=edited")
			p.expect("db.properties ahead")
		})
	}
}

// Otherwise the members would differ in jvmRoute, and no switchover would be possible.
func TestXMLInUTF16HasValues(t *testing.T) {
	const document = `<?xml version="1.0" encoding="UTF-16"?><Engine jvmRoute="n1"/>`
	entries, _ := parseEntries("server.xml", []byte("\xfe\xff\x00"+strings.Join(strings.Split(document, ""), "\x00")), false)
	if len(entries) == 0 || entries[0].Key != "/Engine/@jvmRoute" || entries[0].Display != "n1" {
		t.Errorf("the entries are %+v", entries)
	}
}

func TestEscapeInPropertyRevealsNoSecret(t *testing.T) {
	for _, text := range []string{`opts=\u20ac {"password":"hunter2"}`, `opts=\u20ac password="my hunter2"`, `\u20ac.password=hunter2`} {
		entries, _ := parseEntries("a.properties", []byte(text), false)
		if len(entries) != 1 || entries[0].Display == "" || strings.Contains(entries[0].Display, "hunter2") {
			t.Errorf("%s is shown as %+v", text, entries)
		}
	}
}
