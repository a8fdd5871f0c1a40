package java

import (
	"archive/zip"
	"bytes"
	"strings"
	"testing"
)

// These are the first bytes of what `javac --release` writes.
const classFor17, classFor25 = "\xca\xfe\xba\xbe\x00\x00\x00\x3d", "\xca\xfe\xba\xbe\x00\x00\x00\x45"

func TestOnlyOwnClassesDecideTheVersionOfJava(t *testing.T) {
	for name, want := range map[string]int{
		"WEB-INF/classes/a/B.class": 25, "BOOT-INF/classes/B.class": 25, "WEB-INF/lib/a.jar": 17, "applet/B.class": 17,
		"WEB-INF/classes/META-INF/versions/25/B.class": 17, "WEB-INF/classes/module-info.class": 17,
	} {
		var war bytes.Buffer
		w := zip.NewWriter(&war)
		for name, content := range map[string]string{"WEB-INF/classes/A.class": classFor17, name: classFor25} {
			entry, _ := w.Create(name)
			entry.Write([]byte(content))
		}
		w.Close()
		archive, err := zip.NewReader(bytes.NewReader(war.Bytes()), int64(war.Len()))
		if err != nil {
			t.Fatal(err)
		}
		if got := ReadArchiveVersion(archive); got != want {
			t.Errorf("%s: got %d, want %d", name, got, want)
		}
	}
}

func TestMajorVersion(t *testing.T) {
	for version, want := range map[string]int{"1.8.0_392": 8, "17.0.9": 17, "25": 25, "26-ea": 26, "": 0, "unknown": 0} {
		if got := MajorVersion(version); got != want {
			t.Errorf("%q: got %d, want %d", version, got, want)
		}
	}
}

func FuzzReadClassVersion(f *testing.F) {
	f.Add(classFor17)
	f.Fuzz(func(t *testing.T, content string) {
		if got := ReadClassVersion(strings.NewReader(content)); got < 0 || got > 0 && !strings.HasPrefix(content, classFor17[:4]) {
			t.Errorf("got %d", got)
		}
	})
}
