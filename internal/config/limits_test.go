package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The TOML library takes memory that grows with the square of the nesting, and with the length of a table's name for each key.
func TestCostlyFilesAreRefusedBeforeTheyAreDecoded(t *testing.T) {
	for want, texts := range map[string][]string{
		"nested": {strings.Repeat("a.", 100) + "a = 1", "[" + strings.Repeat("a.", 100) + "a]", "a = " + strings.Repeat("[", 100),
			"a = " + strings.Repeat("{a=", 100)},
		"too long":        {"[" + strings.Repeat("a", 2000) + "]\nb = 1"},
		"keys and values": {"a = [" + strings.Repeat("1,", 60_000) + "]"},
	} {
		for _, text := range texts {
			if _, err := ParseCluster("cluster.toml", []byte(text), Environment{}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%.20q: got %.200v, want %q", text, err, want)
			}
		}
	}
}

func TestLoadNodeReadsUTF16(t *testing.T) {
	const plain = "name = 'tomcat1'\r\naddresses = ['10.0.0.11']\r\n"
	file := filepath.Join(t.TempDir(), "had.toml")
	if err := os.WriteFile(file, []byte("\xff\xfe"+strings.Join(strings.Split(plain, ""), "\x00")+"\x00"), 0o600); err != nil {
		t.Fatal(err)
	}
	if n, err := LoadNode(file); err != nil || n.Name == "" {
		t.Errorf("read the name %q: %v", n.Name, err)
	}
}
