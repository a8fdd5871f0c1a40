package secret

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestReadAcceptsFilesAsPeopleSaveThem(t *testing.T) {
	for name, c := range map[string]struct{ content, want, wantErr string }{
		"plain":                    {content: "pä \nsecond line\n", want: "pä "},
		"Notepad":                  {content: "\ufeffpä\r\n", want: "pä"},
		"PowerShell":               {content: "\xff\xfep\x00\xe4\x00\r\x00\n\x00", want: "pä"},
		"ISO 8859-1":               {content: "p\xe4", want: "p\xe4"},
		"blank lines first":        {content: "\r\n \npä\n", want: "pä"},
		"empty":                    {wantErr: "is empty"},
		"only a line break":        {content: "\ufeff\r\n", wantErr: "is empty"},
		"UTF-16 without its mark":  {content: "p\x00w\x00", wantErr: "UTF-8"},
		"UTF-16 that is cut":       {content: "\xff\xfep\x00\n", wantErr: "UTF-8"},
		"two marks":                {content: "\ufeff\ufeffpä", wantErr: "UTF-8"},
		"a line that would be cut": {content: strings.Repeat("p", maxFileSize+1), wantErr: "longer than"},
		"long notes follow":        {content: "pä\n" + strings.Repeat("n", maxFileSize), want: "pä"},
	} {
		file := filepath.Join(t.TempDir(), "password")
		if err := os.WriteFile(file, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Read(file)
		if got != c.want || (err != nil) != (c.wantErr != "") {
			t.Errorf("%s: read %.20q, %v", name, got, err)
		} else if err != nil && !(strings.Contains(err.Error(), c.wantErr) && strings.Contains(err.Error(), file)) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestRejectedSecretNamesWhatNoEditorShows(t *testing.T) {
	for value, want := range map[string]string{"pä": "", "pä ": "space", "p\xe4": "UTF-8"} {
		if got := NoteHiddenMistake("file", value); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: got %q", value, got)
		}
	}
}
