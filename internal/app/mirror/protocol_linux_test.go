package mirror

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

// A script is a connection from a sender that does not wait for answers.
type script struct{ io.Reader }

func (script) Write(b []byte) (int, error) { return len(b), nil }
func (script) Close() error                { return nil }

func encode(messages ...message) (stream []byte) {
	for _, m := range messages {
		stream = m.appendTo(stream)
	}
	return stream
}

var (
	hello   = message{kind: kindHello, index: protocolVersion}
	fileEnd = message{kind: kindFileEnd}
	lastCut = message{kind: kindCut, flags: flagFinal}
)

// oneCut accepts a single publication.
type oneCut struct{ isBegun, isPublished bool }

func (a *oneCut) BeforePublish(bool) error {
	if a.isBegun {
		return errors.New("one cut is enough")
	}
	a.isBegun = true
	return nil
}
func (a *oneCut) Published(Cut) error    { a.isPublished = true; return nil }
func (*oneCut) Progress(ReceiveProgress) {}

// receiveScript feeds a stream to a receiver, and checks what must hold for any stream.
func receiveScript(t *testing.T, stream []byte) error {
	top := memoryDir(t)
	target, outside := newSide(top+"/copy"), newSide(top+"/outside")
	outside.write("file", "outside")
	target.write("dir/only", "the only copy")
	target.write("dir/local/id", "local")
	target.write(".had-mirror/record", "record")
	check(os.Symlink("../../outside/data", target.path("link")))
	untouchable := func() []string {
		return slices.Concat(snapshot(string(outside), true), snapshot(target.path("dir/local"), true), snapshot(target.path(".had-mirror"), true))
	}
	before := untouchable()

	dir, closeDir := target.open()
	defer closeDir()
	dir.LeftOut = []string{"dir/local"}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // The checksums of a huge sparse file take long.
	defer cancel()
	agent := &oneCut{}
	err := Receive(ctx, script{bytes.NewReader(stream)}, ReceiveOptions{Directory: dir, Agent: agent})

	if diff := cmp.Diff(before, untouchable()); diff != "" {
		t.Errorf("files outside the mirror have changed:\n%s", diff)
	}
	if agent.isBegun && !agent.isPublished && ctx.Err() == nil {
		t.Errorf("a plan could not be carried out: %v", err)
	}
	isKept := slices.Equal(target.setAside(LostDirectory)["dir/only"], []string{"the only copy"})
	if st, _ := statAt(-1, target.path("dir/only")); !isKept && (st.size != 13 || target.read("dir/only") != "the only copy") {
		t.Error("a comparison has destroyed a file")
	}
	if st, _ := statAt(-1, target.path("new")); st.mode&(unix.S_ISUID|unix.S_ISGID) != 0 {
		t.Errorf("a file has mode %o", st.mode)
	}
	return err
}

func FuzzReceive(f *testing.F) {
	block := message{kind: kindBlock, data: []byte("abc")}
	for _, messages := range [][]message{
		{{kind: kindFile, path: "new", mode: 0o6777, size: 3}, block, fileEnd, {kind: kindDirectory, path: "dir/a", mode: 0o500}},
		{{kind: kindFile, path: "link/file", size: 3}, block, fileEnd, {kind: kindRemove, path: "dir"}},
		{{kind: kindLink, path: "a", data: []byte("..")}, {kind: kindFile, path: "a/work", size: 3}, block, fileEnd},
		{{kind: kindSums, path: "dir/only", size: 3}, {kind: kindFile, path: "dir/only", size: 3, flags: flagPatch}, block, fileEnd},
		{{kind: kindSums, path: "dir/only", size: 3}, {kind: kindLose, path: "dir"}, {kind: kindDirectory, path: "dir/only/a"}},
		{{kind: kindEntry, path: "dir/only", mode: unix.S_IFREG}, {kind: kindNames, path: "."}, {kind: kindAsk},
			{kind: kindList, path: "dir"}, {kind: kindList}, {kind: kindLink, path: "dir", data: []byte("x")}},
	} {
		f.Add(encode(slices.Concat([]message{hello}, messages, []message{lastCut})...))
	}
	f.Fuzz(func(t *testing.T, stream []byte) { _ = receiveScript(t, stream) })
}

// FuzzReceiveMessages reaches deeper than FuzzReceive, because each three bytes are a well-formed message.
func FuzzReceiveMessages(f *testing.F) {
	f.Add([]byte{0, 1, 1, 1, 2, 0, 5, 2, 3, 6, 2, 1})
	f.Add([]byte{5, 2, 1, 6, 2, 1, 1, 1, 0, 2, 3, 0})
	f.Add([]byte{3, 3, 0}) // The parent of this link replaces a file.
	for seed := range 10 * *judgeSeeds {
		f.Add([]byte(randomText(seed, 3+int(seed%24))))
	}
	paths := []string{"new", "dir", "dir/only", "dir/only/a", "dir/local", "link", "link/file", "new/a", "."}
	f.Fuzz(func(t *testing.T, choices []byte) {
		stream := encode(hello)
		for c := range slices.Chunk(choices[:len(choices)/3*3], 3) {
			m := message{path: paths[int(c[1])%len(paths)], size: []int64{0, 3, 13, blockSize + 1}[c[2]%4], mode: uint32(c[2]) << 4, data: []byte("..")}
			m.kind = []kind{kindLose, kindRemove, kindDirectory, kindLink, kindFile, kindSums, kindFile, kindHello}[c[0]%8]
			if m.index = protocolVersion; c[0]%8 == 6 {
				m.flags = flagPatch
			}
			if stream = m.appendTo(stream); m.kind == kindFile {
				if m.size > 0 && c[2]&4 == 0 {
					stream = append(stream, encode(message{kind: kindBlock})...)
				}
				stream = fileEnd.appendTo(stream)
			}
		}
		_ = receiveScript(t, append(stream, encode(lastCut, lastCut)...))
	})
}

func TestReceiverRejectsViolations(t *testing.T) {
	file := message{kind: kindFile, path: "new", size: 3}
	streams := map[string][]byte{
		"no greeting":          encode(lastCut),
		"other version":        encode(message{kind: kindHello, index: protocolVersion + 1}),
		"huge frame":           {0xff, 0xff, 0xff, 0xff},
		"unknown kind":         encode(hello, message{kind: 99, path: "a"}),
		"block without a file": encode(hello, message{kind: kindBlock}),
		"block beyond the end": encode(hello, file, message{kind: kindBlock, index: 1}),
		"long block":           encode(hello, file, message{kind: kindBlock, data: []byte("abcd")}),
		"cut within a file":    encode(hello, file, lastCut),
		"negative size":        encode(hello, message{kind: kindFile, path: "a", size: -1}),
		"endless batch":        append(encode(hello), bytes.Repeat(encode(message{kind: kindEntry, path: "a"}), maxBatch+1)...),
	}
	for _, p := range []string{"", ".", "..", "../work", "/etc", "a//b", "a/../../b", "a/", "a\x00", strings.Repeat("a", 256),
		".had-mirror", ".had-mirror/record", "dir/local", "dir/local/id"} {
		streams["path "+p] = encode(hello, message{kind: kindRemove, path: p}, lastCut)
	}
	for name, stream := range streams {
		if err := receiveScript(t, stream); !errors.Is(err, ErrProtocol) {
			t.Errorf("%q: got %v", name, err)
		}
	}
}

func FuzzParseMapping(f *testing.F) {
	f.Add("7f00-7f10 rw-s 00000000 fe:00 1234      /srv/a file")
	f.Fuzz(func(t *testing.T, line string) {
		if p, _, isWritable := parseMapping([]byte(line)); isWritable && !strings.HasSuffix(line, p) {
			t.Errorf("the path %q is not the end of the line", p)
		}
	})
}

// A node may be upgraded between a crash and the end of its publication. The sample is from 2.4.0, and never changes.
func TestStoredPlanIsFinished(t *testing.T) {
	target := newSide(memoryDir(t))
	target.write("db", "old")
	target.write("replaced", "old")
	target.write("removed", "old")
	for name, content := range map[string]string{phaseRemoving: string(must(os.ReadFile("testdata/plan-2.4.0.gob"))),
		"patch/1": "patched", "put/dir/new": "new", "put/replaced": "new", "remove/removed": ""} {
		target.write("../work/spool/"+name, content)
	}
	dir, closeDir := target.open()
	defer closeDir()
	var labels []string
	for range 2 {
		check(FinishPlan(dir, func(c Cut) error { labels = append(labels, string(c.Label)); return nil }))
	}

	got := []any{labels, target.read("db"), target.read("dir/new"), target.stat("dir").mode, target.stat("removed").exists()}
	if diff := cmp.Diff([]any{[]string{"label"}, "patched", "new", uint32(unix.S_IFDIR | 0o750), false}, got); diff != "" {
		t.Error(diff)
	}
	// These files are newer than the plan, so another process has written them after the crash.
	if diff := cmp.Diff(map[string][]string{"removed": {"old"}, "replaced": {"old"}}, target.setAside(LostDirectory)); diff != "" {
		t.Error(diff)
	}
}
