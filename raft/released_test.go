package raft

import (
	"encoding/json"
	"flag"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	hraft "github.com/hashicorp/raft"

	"hacluster/internal/released"
	"hacluster/placement"
	"hacluster/raft/quiet"
)

var rewrite = flag.Bool("rewrite", false, "write the newest folder of testdata/released with this code")

// What a release has written is read for ever. testdata/released has a folder for each release after which the form
// changed, written by the code of that release and never changed afterwards:
//
//	command.json  a command in which every field is set
//	state.json    a snapshot in which every field is set
//	raft.db       the store of a node, with an entry of every kind of command
//	snapshots/    a snapshot from the middle of that log
//	result.json   the state after that log, as a snapshot
const folder = "testdata/released"

// advise says what to do when a test has failed, once.
func advise(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(whatToDo)
		}
	})
}

const whatToDo = `what to do:
Names and meanings in the JSON never change. An older node drops a field that it does not know, and its
state then differs from that of the others for ever.
If the newest folder of raft/testdata/released is of a version that has no tag yet:
  go test ./raft -run Released -rewrite, and read the difference.
Otherwise do first what CONTRIBUTING.md says of a command of the replicated log: it needs a higher commandFormat or
snapshotFormat. Then make a folder for the next version there, and write it in the same way.`

// versions are the folders, oldest first.
func versions(t *testing.T) []string {
	t.Helper()
	names, err := released.Versions()
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestReleasedStatesAreRead(t *testing.T) {
	advise(t)
	for _, version := range versions(t) {
		t.Run(version, func(t *testing.T) {
			dir := t.TempDir() // a test changes no fixture
			if err := os.CopyFS(dir, os.DirFS(filepath.Join(folder, version))); err != nil {
				t.Fatal(err)
			}
			command, err := decodeCommand(fixture(t, dir, "command.json"))
			if err != nil {
				t.Fatal(err)
			}
			nothingLost(t, fixture(t, dir, "command.json"), command)
			for _, name := range []string{"state.json", "result.json"} {
				nothingLost(t, fixture(t, dir, name), snapshotFile{snapshotFormat, restored(t, dir, name)})
			}
			want := encoded(t, restored(t, dir, "result.json"))
			found, err := Look(dir)
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(want, encoded(t, found.State)); d != "" {
				t.Errorf("the snapshot and the entries after it give another state (-%s +this code):\n%s", version, d)
			}
			if servers := []Server{{Name: "n1", Voter: true}}; !slices.Equal(found.Servers, servers) {
				t.Errorf("the Raft group is %+v", found.Servers)
			}
			state, _ := replayed(t, dir)
			if d := cmp.Diff(want, encoded(t, state)); d != "" {
				t.Errorf("a command has another meaning, so nodes of two versions would differ (-%s +this code):\n%s", version, d)
			}
		})
	}
}

func TestReleasedFormsAreThoseOfThisCode(t *testing.T) {
	advise(t)
	dirs := versions(t)
	newest := dirs[len(dirs)-1]
	dir := filepath.Join(folder, newest)
	var command placement.Command
	var state placement.State
	sample(reflect.ValueOf(&command).Elem(), "", nil)
	sample(reflect.ValueOf(&state).Elem(), "", nil)
	if *rewrite {
		writeRelease(t, dir, command, state)
	}
	for name, now := range map[string]any{"command.json": command, "state.json": snapshotFile{snapshotFormat, state}} {
		if d := cmp.Diff(decoded(t, fixture(t, dir, name)), decoded(t, []byte(encoded(t, now)))); d != "" {
			t.Errorf("the replicated state has another form than in %s (-%[1]s +this code):\n%s", newest, d)
		}
	}
	temp := t.TempDir()
	if err := os.CopyFS(temp, os.DirFS(dir)); err != nil {
		t.Fatal(err)
	}
	_, seen := replayed(t, temp)
	for _, kind := range commandKinds(t) {
		if !seen[kind] {
			t.Errorf("%s has no entry of the kind %q: add one to history", newest, kind)
		}
	}
}

func fixture(t *testing.T, dir, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func encoded(t *testing.T, v any) string {
	t.Helper()
	text, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(text) + "\n"
}

// decoded is JSON without the order of its names, which means nothing.
func decoded(t *testing.T, text []byte) (v any) {
	t.Helper()
	if err := json.Unmarshal(text, &v); err != nil {
		t.Fatal(err)
	}
	return v
}

func restored(t *testing.T, dir, name string) placement.State {
	t.Helper()
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	s, err := decodeSnapshot(f)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// replayed applies the whole log of a store, without its snapshot.
func replayed(t *testing.T, dir string) (placement.State, map[placement.CommandKind]bool) {
	t.Helper()
	s, err := openStore(filepath.Join(dir, StoreFile), false, func(err error) { t.Error(err) })
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if term, err := s.GetUint64([]byte("CurrentTerm")); term != 2 || err != nil {
		t.Errorf("the term is %d, %v", term, err)
	}
	f, seen := newFSM(), map[placement.CommandKind]bool{}
	for i := s.first.Load(); i <= s.last.Load(); i++ {
		var l hraft.Log
		if err := s.GetLog(i, &l); err != nil {
			t.Fatal(err)
		}
		if l.Type != hraft.LogCommand {
			continue
		}
		if a := f.Apply(&l).(applied); !a.result.Applied {
			t.Errorf("entry %d: %+v: %s", i, a.result, l.Data)
		}
		v, _ := decodeCommand(l.Data)
		seen[v.Kind] = true
	}
	return f.current(), seen
}

// nothingLost checks that a value has all that it was read from.
func nothingLost(t *testing.T, text []byte, v any) {
	t.Helper()
	lost, err := released.Lost(text, []byte(encoded(t, v)))
	if err != nil {
		t.Fatal(err)
	}
	for _, what := range lost {
		t.Errorf("this code does not read %s", what)
	}
}

var when = time.Date(2026, 12, 24, 18, 0, 0, 0, time.UTC)

// sample sets every field. A type within itself stays empty.
func sample(v reflect.Value, name string, within []reflect.Type) {
	if slices.Contains(within, v.Type()) {
		return
	}
	switch v.Kind() {
	case reflect.Bool:
		v.SetBool(true)
	case reflect.String:
		v.SetString(name)
	case reflect.Int, reflect.Int64:
		v.SetInt(7)
	case reflect.Uint64:
		v.SetUint(7)
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		sample(v.Elem(), name, within)
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		sample(v.Index(0), name, within)
	case reflect.Array:
		for i := range v.Len() {
			sample(v.Index(i), name, within)
		}
	case reflect.Map:
		k, e := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		sample(k, name, within)
		sample(e, name, within)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(k, e)
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[time.Time]() {
			v.Set(reflect.ValueOf(when))
			return
		}
		for i := range v.NumField() {
			sample(v.Field(i), v.Type().Field(i).Name, append(slices.Clip(within), v.Type()))
		}
	default:
		panic("what is a sample of " + v.Type().String() + "?")
	}
}

// commandKinds are all that package placement has.
func commandKinds(t *testing.T) (kinds []placement.CommandKind) {
	t.Helper()
	files, err := filepath.Glob("../placement/*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		for _, m := range regexp.MustCompile(`CommandKind\s*= "([\w-]+)"`).FindAllSubmatch(fixture(t, "", file), -1) {
			kinds = append(kinds, placement.CommandKind(m[1]))
		}
	}
	if len(kinds) < 38 {
		t.Fatalf("found only %q", kinds)
	}
	return kinds
}

// writeRelease writes a folder of testdata with this code.
func writeRelease(t *testing.T, dir string, command placement.Command, state placement.State) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{StoreFile, "snapshots"} {
		must(os.RemoveAll(filepath.Join(dir, name)))
	}
	s, err := openStore(filepath.Join(dir, StoreFile), true, func(err error) { t.Error(err) })
	must(err)
	must(s.SetUint64([]byte("CurrentTerm"), 2))
	snaps, err := openSnapshots(dir, quiet.Logger(slog.Default()))
	must(err)
	group := hraft.Configuration{Servers: []hraft.Server{{Suffrage: hraft.Voter, ID: "n1", Address: "n1"}}}
	log := []*hraft.Log{{Index: 1, Term: 1, Type: hraft.LogConfiguration, Data: hraft.EncodeConfiguration(group)}}
	f := newFSM()
	for i, next := range history {
		c := next(f.current())
		c.At, c.By, c.Term = when.Add(time.Duration(i)*time.Minute), "n1", 2
		data, err := json.Marshal(c)
		must(err)
		l := &hraft.Log{Index: uint64(i) + 2, Term: 2, Type: hraft.LogCommand, Data: data, AppendedAt: c.At}
		if a := f.Apply(l).(applied); !a.result.Applied {
			t.Fatalf("%s: %+v", c.Kind, a.result)
		}
		must(f.current().Check())
		if log = append(log, l); i == len(history)/2 {
			_, trans := hraft.NewInmemTransport("n1")
			sink, err := snaps.Create(hraft.SnapshotVersionMax, l.Index, l.Term, group, 1, trans)
			must(err)
			now := f.current()
			must((&snapshot{&now}).Persist(sink))
		}
	}
	must(s.StoreLogs(log))
	must(s.Close())
	must(os.Remove(filepath.Join(dir, reserveFile)))
	for name, v := range map[string]any{"command.json": command, "state.json": snapshotFile{snapshotFormat, state},
		"result.json": snapshotFile{snapshotFormat, f.current()}} {
		must(os.WriteFile(filepath.Join(dir, name), []byte(encoded(t, v)), 0o644))
	}
}
