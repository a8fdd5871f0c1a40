package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
)

var rewrite = flag.Bool("rewrite", false, "write the golden file instead of comparing")

const sampleConfig = `name = "idm"

[[group]]
name = "web"
preferred_owners = ["n2"]

[[group.resource]]
name = "vip"
type = "address"
address = "10.0.0.5/24"
`

func sample() Backup {
	noon := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	const hash = "$argon2id$v=19$m=19456,t=2,p=1$c2FsdHNhbHRzYWx0c2FsdA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA"
	return New(cluster.State{Cluster: "idm", ID: "c1", ConfigVersion: 7, ConfigText: config.WithOrigin(sampleConfig, 6),
		Nodes: map[string]cluster.NodeState{
			"n1": {ID: "node-key", Role: cluster.RoleMember, Admin: cluster.AdminUp, Addresses: []string{"10.0.0.11:7400"}},
			"n2": {Role: cluster.RoleMember, Admin: cluster.AdminPaused, Addresses: []string{"10.0.0.12:7400"}},
			"w":  {Role: cluster.RoleWitness, Admin: cluster.AdminUp, Addresses: []string{"10.0.0.13:7400"}}},
		Groups:       map[string]cluster.GroupState{"web": {Offline: true, OfflineResources: map[string]bool{"vip@n2": true}}},
		Users:        cluster.Users{"anna": {ID: "user-key", Role: "operator", Created: noon, Password: hash}},
		WitnessStore: &cluster.WitnessStore{ID: "record-key", Location: cluster.WitnessLocation{Path: "/mnt/witness"}},
	}, "v2.0.0", noon)
}

func encode(t testing.TB, b Backup) []byte {
	t.Helper()
	data, err := Encode(b)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// Users keep backups for years. After a release, add a file for a new format version instead of rewriting this one.
func TestGoldenFileOfVersion1(t *testing.T) {
	const file = "testdata/version1.backup"
	if *rewrite {
		if err := os.WriteFile(file, encode(t, sample()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	unix := strings.ReplaceAll(string(data), "\r\n", "\n")
	for _, text := range []string{unix, strings.ReplaceAll(unix, "\n", "\r\n")} {
		got, err := Decode(strings.NewReader(text))
		if diff := cmp.Diff(sample(), got); err != nil || diff != "" {
			t.Errorf("%v\n%s", err, diff)
		}
	}
}

// A field that is added to the state needs a decision: would an administrator expect it back after a restore?
func TestEveryStateFieldWasConsidered(t *testing.T) {
	saved := []string{"Cluster", "ID", "ConfigVersion", "ConfigText", "Nodes", "Groups", "Users", "WitnessStore"}
	omitted := []string{"RemovedNodes", "KeysRotatedAt",
		"Incarnation", "CAFingerprint", "Index", "ConfigAt", "ConfigBy", "LeaseEnforcement", "PreviousConfigs",
		"Voters", "Policy", "Tokens", "Revoked", "RetiredEpochs", "Maintenance", "Rolling", "Receivers", "Balancing",
		"QuorumLoss", "Incidents", "Events", "Seq", "Deployments", "SignOuts"}
	for field := range reflect.TypeFor[cluster.State]().Fields() {
		if !slices.Contains(saved, field.Name) && !slices.Contains(omitted, field.Name) {
			t.Errorf("add State.%s to Backup and to the saved fields, or list it as omitted", field.Name)
		}
	}
}

func TestNoKeyIsSavedOrRestored(t *testing.T) {
	data := encode(t, sample())
	if bytes.Contains(data, []byte("-key")) {
		t.Errorf("the file identifies a key or a witness record:\n%s", data)
	}
	first, second := sample().Restoration().Users["anna"], sample().Restoration().Users["anna"]
	if first.ID == "" || first.ID == second.ID || first.Password == "" || first.Role != "operator" {
		t.Errorf("restored as %+v and %+v", first, second)
	}
}

func TestTruncatedOrAlteredFileIsRejected(t *testing.T) {
	data := encode(t, sample())
	for i := range len(data) - 1 { // The last byte is a line break.
		if _, err := Decode(bytes.NewReader(data[:i])); err == nil {
			t.Fatalf("accepted the first %d of %d bytes", i, len(data))
		}
		altered := bytes.Clone(data)
		altered[i] ^= 1
		if _, err := Decode(bytes.NewReader(altered)); err == nil {
			t.Fatalf("accepted a change of byte %d:\n%s", i, altered)
		}
	}
}

// Notepad and PowerShell add a byte order mark, and PowerShell's redirection writes UTF-16.
func TestBackupThatWindowsHasSavedAgainIsRead(t *testing.T) {
	want, err := Decode(bytes.NewReader(encode(t, sample())))
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range []encoding.Encoding{unicode.UTF8BOM, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM)} {
		got, err := Decode(transform.NewReader(bytes.NewReader(encode(t, sample())), e.NewEncoder()))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", e, got, err)
		}
	}
}

func TestDecodeErrors(t *testing.T) {
	valid := string(encode(t, sample()))
	changed := func(change func(*Backup)) string {
		b := sample()
		change(&b)
		return string(encode(t, b))
	}
	for name, c := range map[string]struct {
		text   string
		want   error
		detail string
	}{
		"empty":        {"", ErrNotBackup, ""},
		"cluster.toml": {sampleConfig, ErrNotBackup, ""},
		"too large":    {valid + strings.Repeat(" ", maxFileSize), ErrNotBackup, ""},
		"truncated":    {valid[:strings.Index(valid, "cluster_id")], ErrDamaged, "line 7"},
		"edited":       {strings.Replace(valid, "operator", "admin", 1), ErrDamaged, "checksum"},
		"wrong type":   {strings.Replace(valid, `"version": 1`, `"version": "1"`, 1), ErrDamaged, "line 3"},
		"newer":        {strings.Replace(valid, `"version": 1`, `"version": 2`, 1), ErrTooNew, "2"},
		"unknown key":  {string(withEnvelope([]byte(`{"future":1}`))), ErrDamaged, "future"},
		"no config":    {changed(func(b *Backup) { b.Config = "" }), ErrDamaged, "config"},
		"unknown role": {changed(func(b *Backup) { b.Users["ben"] = User{Role: "king"} }), ErrDamaged, "king"},
		"bad hash":     {changed(func(b *Backup) { b.Users["ben"] = User{Role: "admin", Password: "x"} }), ErrDamaged, "ben"},
		"shell in a node name": {changed(func(b *Backup) { b.Nodes["a;reboot"] = Node{Role: cluster.RoleMember} }),
			ErrDamaged, "nodes"},
	} {
		if _, err := Decode(strings.NewReader(c.text)); !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.detail) {
			t.Errorf("%s: got %v, want %v with %q", name, err, c.want, c.detail)
		}
	}
}

func TestConfigurationMayNameNodesThatHaveNotJoined(t *testing.T) {
	env := config.Environment{Members: []string{"n1"}}
	if _, err := config.ParseCluster("cluster.toml", []byte(sampleConfig), env); err == nil {
		t.Fatal("the sample does not depend on n2")
	}
	if _, err := config.ParseCluster("cluster.toml", []byte(sampleConfig), sample().ExpectNodes(env)); err != nil {
		t.Error(err)
	}
}

// withEnvelope returns a file with a correct checksum for any compact JSON content.
func withEnvelope(content []byte) []byte {
	return []byte(`{"format":"had-backup","version":1,"sha256":"` + checksum(content) + `","content":` + string(content) + "}")
}

func FuzzDecode(f *testing.F) {
	content, _ := json.Marshal(sample())
	f.Add(content)
	f.Add(encode(f, sample()))
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, file := range [][]byte{data, withEnvelope(data)} { // The fuzzer cannot guess a checksum.
			b, err := Decode(bytes.NewReader(file))
			if err == nil {
				_, err = Decode(bytes.NewReader(encode(t, b)))
				if err != nil {
					t.Fatalf("failed to read a rewritten backup: %v", err)
				}
			} else if !errors.Is(err, ErrNotBackup) && !errors.Is(err, ErrTooNew) && !errors.Is(err, ErrDamaged) {
				t.Fatalf("unclassified error: %v", err)
			}
		}
	})
}
