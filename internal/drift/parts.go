package drift

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"io"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"

	"hacluster/internal/java"
	"hacluster/internal/secret"
)

// Part is one value in a file.
type Part struct {
	Key   string `json:"key"`
	Sum   string `json:"sum"`
	Shown string `json:"shown,omitempty"` // as Difference.Here
}

const (
	maxText  = 1 << 20 // of a file whose values are compared, in bytes
	maxDepth = 100     // of XML
	// Bytes of the path of an element, and values of a file. Each value has its whole path as its key, and a service
	// may write the file.
	maxPath, maxParts = 1 << 10, 50_000
	maxShown          = 80 // runes of a value

	lineKey = "line "
)

// Hidden stands for a value that is not shown.
const Hidden = "(hidden)"

// harmless matches the names of settings whose values may be shown of a file that not everybody may read. Who may ask
// for differences need not be root.
var harmless = regexp.MustCompile(`(?i)(^|[/@.])(port|address|host|protocol|scheme|secure|path|docBase|appBase|` +
	`class(Name)?|jvmRoute|defaultHost|autoDeploy|deployOnStartup|unpackWARs|reloadable|SSLEnabled|redirectPort|name|` +
	`level|(connection)?Timeout|(min|max)[a-z]*|acceptCount)$`)

// values are those of one file.
type values struct {
	private bool // not everybody may read the file
	sums    bool // nothing will be shown: to look for secrets takes 100 times as long as the rest
	all     []Part
}

// add notes a value. secrecy says that its context marks it as a secret, such as an element called "password".
func (v *values) add(key, value string, secrecy bool) {
	p := Part{Key: key, Sum: sum([]byte(value))}
	if v.sums {
		v.all = append(v.all, p)
		return
	}
	p.Shown = strings.Join(strings.Fields(secret.Redact(value)), " ")
	if p.Shown != "" && (secrecy || secret.IsSensitiveName(key) || v.private && !harmless.MatchString(key)) {
		p.Shown = Hidden
	}
	if runes := []rune(p.Shown); len(runes) > maxShown {
		p.Shown = string(runes[:maxShown-3]) + "..."
	}
	v.all = append(v.all, p)
}

func sum(b []byte) string {
	s := sha256.Sum256(b)
	return hex.EncodeToString(s[:12])
}

// named reports whether a text calls a value a secret.
func (v *values) named(text string) bool { return !v.sums && secret.IsSensitiveName(text) }

// parts returns the values in a text: of XML, properties, or its lines. False: it is no text.
func parts(name string, text []byte, private bool) ([]Part, bool) {
	return (&values{private: private}).read(name, text)
}

func (v *values) read(name string, text []byte) ([]Part, bool) {
	if len(text) > maxText || !utf8.Valid(text) && !isProperties(name) || bytes.IndexByte(text, 0) >= 0 {
		return nil, false
	}
	if bytes.Count(text, []byte("\n")) > maxParts {
		return nil, false
	}
	switch strings.ToLower(filepath.Ext(name)) {
	case ".xml":
		if v.elements(text) == nil {
			return v.all, true
		}
		v.all = nil
	case ".properties":
		for key, value := range java.Properties(string(text)) {
			v.add(key, value, false)
		}
		return v.all, true
	}
	key, before := bytes.Contains(text, []byte("PRIVATE KEY")), ""
	for i, line := range strings.Split(strings.TrimRight(string(text), "\r\n"), "\n") {
		line = strings.TrimRight(line, "\r")
		// the value may be in the next line, as in YAML, or the only other word of the line
		v.add(lineKey+strconv.Itoa(i+1), line, key || v.named(before) && strings.TrimRight(before, ">|:") != before ||
			v.named(line) && secret.Redact(line) == line)
		before = strings.TrimSpace(line)
	}
	return v.all, true
}

// isProperties reports whether a file has Java properties. These are text although they may not be UTF-8.
func isProperties(name string) bool { return strings.EqualFold(filepath.Ext(name), ".properties") }

// elements returns the attributes and texts of XML. Comments and white space do not count.
func (v *values) elements(text []byte) error {
	type level struct {
		path   string
		seen   map[string]int // children, by name
		text   strings.Builder
		secret bool // it has a name like "password"
	}
	d := xml.NewDecoder(bytes.NewReader(text))
	d.CharsetReader = func(_ string, in io.Reader) (io.Reader, error) { return in, nil }
	stack := []*level{{seen: map[string]int{}}}
	for {
		token, err := d.Token()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		top := stack[len(stack)-1]
		switch t := token.(type) {
		case xml.StartElement:
			name := t.Name.Local
			top.seen[name]++
			if n := top.seen[name]; n > 1 {
				name += "[" + strconv.Itoa(n) + "]"
			}
			if len(stack) > maxDepth || len(top.path)+len(name) > maxPath || len(v.all)+len(t.Attr) > maxParts {
				return errors.New("too large")
			}
			l := &level{path: top.path + "/" + name, seen: map[string]int{}, secret: top.secret}
			for _, a := range t.Attr { // secret="${ajp.secret}" is one itself, and makes none of the others
				l.secret = l.secret || v.named(a.Value) && !secret.IsSensitiveName(a.Name.Local)
			}
			for _, a := range t.Attr {
				v.add(l.path+"/@"+a.Name.Local, a.Value, l.secret && !strings.EqualFold(a.Name.Local, "name"))
			}
			stack = append(stack, l)
		case xml.CharData:
			top.text.Write(t)
		case xml.EndElement:
			value := strings.TrimSpace(top.text.String())
			v.add(top.path, value, top.secret)
			stack = stack[:len(stack)-1]
			// <name>password</name><value>...: what follows is the value
			above := stack[len(stack)-1]
			above.secret = above.secret || len(top.seen) == 0 && v.named(value)
		}
	}
}
