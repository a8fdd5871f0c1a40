package config

import (
	"strings"
	"testing"
)

func TestOriginIsOutdated(t *testing.T) {
	const text = "name = \"idm\"\n"
	anna, ben := WithOrigin(text, 7), WithOrigin(text, 7)
	origin, _ := FindOrigin(anna)
	for name, c := range map[string]struct {
		version uint64
		text    string
		want    bool
	}{
		"nothing was applied since the copy":     {7, text, false},
		"the same copy was applied before":       {9, anna + "timing = \"lan\"\n", false},
		"the cluster is new":                     {0, "", false},
		"another copy was applied":               {8, ben, true},
		"a file without an origin was applied":   {8, text, true},
		"the cluster was restored from a backup": {3, text, true},
	} {
		if got := origin.IsOutdated(c.version, c.text); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestFindOrigin(t *testing.T) {
	line := WithOrigin("", 7)
	for text, want := range map[string]bool{
		line + "name = 'a'\n":                  true,
		"\ufeff" + line:                        true,
		"# A note.\r\n\r\n" + line:             true,
		strings.ReplaceAll(line, "\n", "\r\n"): true,
		"name = 'a'\n":                         false,
		"script = '''\n" + line + "'''\n":      false,
	} {
		if origin, found := FindOrigin(text); found != want || found && origin.Version != 7 {
			t.Errorf("%q: got %+v, %t", text, origin, found)
		}
		if stripped := StripOrigin(text); strings.Contains(stripped, "had:origin") && want || stripped != text && !want {
			t.Errorf("%q is stripped to %q", text, stripped)
		}
	}
}

func FuzzOrigin(f *testing.F) {
	f.Add("name = 'a'\n", uint32(7))
	f.Add("# had:origin version=1 copy=a\n", uint32(2))
	f.Fuzz(func(t *testing.T, text string, version uint32) {
		FindOrigin(text)
		marked := WithOrigin(text, uint64(version))
		if origin, found := FindOrigin(marked); !found || origin.Version != uint64(version) {
			t.Errorf("%q: got %+v, %t", marked, origin, found)
		}
		if got := StripOrigin(marked); got != strings.TrimPrefix(text, "\ufeff") {
			t.Errorf("%q is stripped to %q", marked, got)
		}
	})
}
