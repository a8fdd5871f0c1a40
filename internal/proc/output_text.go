// This file keeps what the programs of resources print: in a log of bounded size, and its end for messages,
// without secrets.

package proc

import (
	"bytes"
	"regexp"
	"strings"

	"hacluster/internal/secret"
	"hacluster/internal/text"
)

// What a program wrote before it ended often names the cause that the operating system does not know.
const (
	ErrorSearchLines = 20  // of the end of a log that are looked at
	wordsMost        = 160 // bytes of the line that is returned
)

// ExitStatus is part of the description of a program that ended unexpectedly. driver.LastErrorLine reads the log only for a
// failure that contains it.
const ExitStatus = "exit status"

// TailLimit is how many bytes are kept from the end of a command's output.
const TailLimit = 4096

// faulty matches a line that tells of a fault.
var faulty = regexp.MustCompile(`(?i)error|exception|fatal|severe|panic|cannot|failed|denied|expired|in use|no such`)

// LastErrorLine returns the line that tells why a program ended: the last one that names a fault; empty: none does. The
// frames of a stack trace tell nothing.
func LastErrorLine(log string) (words string) {
	lines := strings.Split(strings.TrimRight(log, "\n"), "\n")
	for _, line := range lines[max(0, len(lines)-ErrorSearchLines):] {
		line = text.OneLine(line)
		if !strings.HasPrefix(line, "at ") && faulty.MatchString(line) {
			words = line
		}
	}
	return text.Abbreviate(words, wordsMost)
}

// TailBuffer keeps the end of what is written to it.
type TailBuffer struct {
	Limit int // bytes
	cut   bool
	b     []byte

	OnLine  func()            // optional: called when a line has ended
	Secrets map[string]string // secrets: the output of a command becomes part of the history of the cluster
}

func (t *TailBuffer) Write(p []byte) (int, error) {
	if t.OnLine != nil && bytes.IndexByte(p, '\n') >= 0 {
		t.OnLine()
	}
	t.b = append(t.b, p...)
	if n := len(t.b) - t.Limit; n > 0 {
		t.b, t.cut = append(t.b[:0], t.b[n:]...), true
	}
	return len(p), nil
}

// Text is the kept text, without secrets.
func (t *TailBuffer) Text() string { return secret.Redact(secret.RedactKnown(string(t.b), t.Secrets)) }

// String returns the kept text on one line, ready to follow a message.
func (t *TailBuffer) String() string {
	s := text.OneLine(t.Text())
	if s == "" {
		return ""
	}
	if t.cut {
		s = "..." + s
	}
	return ": output: " + s
}
