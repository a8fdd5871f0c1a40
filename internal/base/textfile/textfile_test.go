package textfile

import (
	"crypto/rand"
	"strings"
	"testing"
)

func TestRead(t *testing.T) {
	for content, want := range map[string]string{"": "", "a": "a", "\xe4": "\xe4", "\ufeffä": "ä", "\xff\xfe\xe4\x00": "ä", "\xfe\xff\x00\xe4": "ä"} {
		if got, err := Read(strings.NewReader(content), len(content)); string(got) != want || err != nil {
			t.Errorf("%q is read as %q, %v", content, got, err)
		}
	}
	if _, err := Read(rand.Reader, 100); err == nil {
		t.Error("endless input was accepted")
	}
}
