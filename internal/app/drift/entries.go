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
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"hacluster/internal/app/java"
	"hacluster/internal/base/secret"
)

// Entry is one value in a file: an XML attribute or element, a property or a line.
type Entry struct {
	Key        string `json:"key"`
	Sum        string `json:"sum"`
	NeutralSum string `json:"neutral_sum,omitempty"`  // Like Sum, without the parts that normally differ between nodes.
	PerNodeSum string `json:"per_node_sum,omitempty"` // The checksum of those parts, if there are any.
	Display    string `json:"display,omitempty"`      // The value, redacted and truncated. See Request.Displayed.
	// HasSyntaxError marks the line of an XML file at which parsing has failed.
	HasSyntaxError bool `json:"has_syntax_error,omitempty"`
	// KeyPasswordSum is the checksum of the passwords of keys and keystores that a line or a property assigns, if there are any.
	KeyPasswordSum string `json:"key_password_sum,omitempty"`
	// IsKeySecret means that Key must not be shown, because it may be a part of a secret rather than the name of a property.
	IsKeySecret bool `json:"is_key_secret,omitempty"`
	// Line is the number of the line of such a property, or 0 if it is unknown.
	Line int `json:"line,omitempty"`
}

const (
	maxTextBytes = 1 << 20 // Larger files are not split into entries.
	maxDepth     = 100     // The maximum nesting of XML elements.
	// maxPath limits an element's path in bytes, and maxEntries the entries of a file. They bound memory use:
	// each key repeats the whole path, and the service may control the file.
	maxPath, maxEntries = 1 << 10, 50_000
	maxDisplayRunes     = 80
	// maxRedactedBytes bounds the time of a redaction. A longer value is hidden, because its beginning may be half of a secret.
	maxRedactedBytes = 16 << 10

	lineKeyPrefix = "line "
)

// Hidden replaces a value that must not be shown.
const Hidden = "(hidden)"

// nonSecretKeyPattern matches the keys whose values may be shown even if the file is not world-readable.
// Users who can view differences are not necessarily root.
var nonSecretKeyPattern = regexp.MustCompile(`(?i)(^|[/@.])(port|address|host|protocol|scheme|secure|path|docBase|appBase|` +
	`class(Name)?|jvmRoute|defaultHost|autoDeploy|deployOnStartup|unpackWARs|reloadable|SSLEnabled|redirectPort|name|` +
	`level|(connection)?Timeout|(min|max)[a-z]*|acceptCount|Jvm(Ms|Mx|Ss))$`)

// entryParser collects the entries of one file.
type entryParser struct {
	private       bool           // The file is not world-readable.
	isRootOnly    bool           // Only root can read the file.
	checksumsOnly bool           // Leave Display empty, and spend no time on finding secrets.
	displayed     []string       // See Request.Displayed. Redaction takes 100 times as long as parsing.
	perNode       *regexp.Regexp // See perNodePattern. If it is nil, NeutralSum stays empty.
	keyPassword   *regexp.Regexp // See keyPasswordPattern. If it is nil, KeyPasswordSum stays empty.
	entries       []Entry
}

// add appends an entry. secretContext means that the surrounding text marks the value as a secret, for
// example an element named "password".
func (ep *entryParser) add(key, value string, secretContext bool) {
	entry := Entry{Key: key, Sum: checksum([]byte(value))}

	// The patterns are slow, so they are not spent on an entry that readEntries will drop.
	isUnwanted := len(ep.displayed) > 0 && !ep.displays(key)
	if isUnwanted || !ep.checksumsOnly && len(ep.entries) >= maxSentEntries {
		ep.entries = append(ep.entries, entry)
		return
	}
	if ep.perNode != nil {
		neutral, parts := value, ep.perNode.FindAllString(value, -1)
		if len(parts) > 0 {
			neutral = ep.perNode.ReplaceAllString(value, "\x00")
		}
		if perNodeKey.MatchString(key) {
			neutral, parts = "", []string{value}
		}
		if len(parts) > 0 {
			entry.PerNodeSum = checksum([]byte(strings.Join(parts, " ")))
		}
		entry.NeutralSum = checksum([]byte(neutral))
	}
	if ep.keyPassword != nil {
		if passwords := ep.keyPassword.FindAllString(key+"="+value, -1); len(passwords) > 0 {
			entry.KeyPasswordSum = checksum([]byte(strings.Join(passwords, " ")))
		}
	}
	if ep.displays(key) {
		entry.Display = ep.display(key, value, secretContext)
	}
	ep.entries = append(ep.entries, entry)
}

// displays reports whether the entry with this key gets a Display.
func (ep *entryParser) displays(key string) bool {
	return ep.displaysAny() && (ep.displayed == nil || slices.Contains(ep.displayed, identifyEntry(key)))
}

func (ep *entryParser) displaysAny() bool {
	return !ep.checksumsOnly && (ep.displayed == nil || len(ep.displayed) > 0)
}

// identifyEntry returns the checksum of a key, which may itself be a secret, or "" for the key of no entry. Like JSON on the way to
// another member, it replaces each byte that is not UTF-8.
func identifyEntry(key string) string {
	if key == "" {
		return ""
	}
	return checksum([]byte(string([]rune(key))))
}

// display returns the value of Entry.Display.
func (ep *entryParser) display(key, value string, secretContext bool) string {
	if len(value) > maxRedactedBytes {
		return Hidden
	}
	shown := strings.Join(strings.Fields(secret.Redact(value)), " ")
	if shown != "" && (secretContext || ep.isSecretKey(key)) {
		return Hidden
	}
	if runes := []rune(shown); len(runes) > maxDisplayRunes {
		return string(runes[:maxDisplayRunes-3]) + "..."
	}
	return shown
}

// isSecretKey reports whether the value of key must be hidden. In a private file, that is the default.
func (ep *entryParser) isSecretKey(key string) bool {
	if secret.IsSensitiveName(key) {
		return true
	}
	return ep.private && !nonSecretKeyPattern.MatchString(key)
}

func checksum(b []byte) string {
	s := sha256.Sum256(b)
	return hex.EncodeToString(s[:12])
}

// suggestsSecret reports whether text looks like the name of a secret. It is always false if no value is displayed.
func (ep *entryParser) suggestsSecret(text string) bool {
	return ep.displaysAny() && secret.IsSensitiveName(text)
}

// parse splits a file into XML values, properties or lines, depending on its name. It returns false if the file is
// binary, too large or an invalid properties file. XML that is malformed or too complex is treated as plain text.
func (ep *entryParser) parse(name string, text []byte) ([]Entry, bool) {
	if len(text) > maxTextBytes || bytes.Count(text, []byte("\n")) > maxEntries {
		return nil, false
	}
	isXML := strings.EqualFold(filepath.Ext(name), ".xml")

	// A full disk or a crash leaves a file empty, or filled with zeros. Its checksum stays what other versions compute.
	if isXML && !ep.checksumsOnly && len(bytes.Trim(text, "\x00 \t\r\n")) == 0 {
		return []Entry{{Key: lineKeyPrefix + "1", Sum: checksum(text), HasSyntaxError: true}}, true
	}

	if isXML && bytes.IndexByte(text, 0) >= 0 { // The file may be in UTF-16.
		if decoded, err := java.DecodeXML(text); err == nil {
			text = decoded
		}
	}
	validEncoding := utf8.Valid(text) || isProperties(name) || isXML
	if !validEncoding || bytes.IndexByte(text, 0) >= 0 {
		return nil, false
	}
	switch strings.ToLower(filepath.Ext(name)) {
	case ".xml":
		if err := ep.parseXML(text); err != nil {
			ep.entries = nil
			ep.parseLines(string(text), "")
			if syntax, ok := errors.AsType[*xml.SyntaxError](err); ok {
				ep.entries[min(syntax.Line, len(ep.entries))-1].HasSyntaxError = true
			}
		}
	case ".properties":
		if err := ep.parseProperties(text); err != nil || len(ep.entries) > maxEntries {
			return nil, false
		}
	case ".sh", ".conf", ".cfg", ".yaml", ".yml", "":
		ep.parseLines(string(text), "#")
	case ".policy":
		ep.parseLines(string(text), "//")
	default:
		ep.parseLines(string(text), "")
	}
	return ep.entries, true
}

// restoreBytes undoes the decoding of a property as ISO 8859-1, because many applications read the file as UTF-8.
// It quotes a property that has no such bytes.
func restoreBytes(property string) (restored string, isQuoted bool) {
	if saved, err := charmap.ISO8859_1.NewEncoder().String(property); err == nil {
		return saved, false
	}
	return strconv.QuoteToASCII(property), true // Only an escape in the file can stand for such a character.
}

// parseProperties adds an entry for each property. Any text is valid in this format, and the owner of a directory can give that
// name to a key of root, whose lines then become names without values.
func (ep *entryParser) parseProperties(text []byte) error {
	isAllSecret := ep.isRootOnly || hasPrivateKey(string(text))
	properties, err := java.Properties(text)
	findLines := sync.OnceValue(func() map[string]int { return findPropertyLines(text) })
	for key, value := range properties {
		isKeySecret := isAllSecret || ep.private && strings.Trim(value, "=") == ""
		savedKey, isKeyQuoted := restoreBytes(key)
		savedValue, isValueQuoted := restoreBytes(value)
		ep.add(savedKey, savedValue, isKeySecret)
		entry := &ep.entries[len(ep.entries)-1]
		entry.IsKeySecret = isKeySecret
		if isKeySecret && !ep.checksumsOnly {
			entry.Line = findLines()[key]
		}
		if (isKeyQuoted || isValueQuoted) && ep.displays(savedKey) { // Redaction does not recognize a secret in quoted text.
			entry.Display = ep.display(key, value, isKeySecret)
		}
	}
	return err
}

// findPropertyLines returns the number of the last line that sets each property, unless the key itself spans several lines.
func findPropertyLines(text []byte) map[string]int {
	lines := map[string]int{}
	for i, line := range bytes.Split(text, []byte("\n")) {
		properties, _ := java.Properties(line) // A line that continues another one may be invalid by itself.
		for key := range properties {
			lines[key] = i + 1
		}
	}
	return lines
}

func hasPrivateKey(text string) bool { return strings.Contains(text, "PRIVATE KEY") }

// parseLines adds an entry for each line. If the format has comments, it skips them and empty lines.
func (ep *entryParser) parseLines(text, commentPrefix string) {
	isAllSecret := hasPrivateKey(text)
	previous := ""
	for i, line := range strings.Split(strings.TrimRight(text, "\r\n"), "\n") {
		line = strings.TrimRight(line, "\r")
		content := strings.TrimSpace(line)
		if commentPrefix != "" && (content == "" || strings.HasPrefix(content, commentPrefix)) {
			continue
		}
		key := lineKeyPrefix + strconv.Itoa(i+1)
		ep.add(key, line, isAllSecret || ep.displays(key) && ep.isSecretLine(previous, line))
		previous = content
	}
}

// isSecretLine reports whether a line must be hidden entirely.
func (ep *entryParser) isSecretLine(previous, line string) bool {
	// The value of "password: |" in YAML is on the next line, and so is one that was pasted with a line break.
	continuesPrevious := strings.TrimRight(previous, ">|:=") != previous
	if continuesPrevious && ep.suggestsSecret(previous) {
		return true
	}

	// Redaction ends an unquoted value at a space, but YAML does not.
	if name, value, _ := strings.Cut(line, ": "); len(strings.Fields(value)) > 1 && ep.suggestsSecret(name) {
		return true
	}

	// The line mentions a secret, but redaction cannot find the value.
	return len(line) > maxRedactedBytes || ep.suggestsSecret(line) && secret.Redact(line) == line
}

// isProperties reports whether name is a Java properties file. Such files are text even if they are not
// UTF-8.
func isProperties(name string) bool { return strings.EqualFold(filepath.Ext(name), ".properties") }

// parseXML adds an entry for each attribute and element. It ignores comments and surrounding white space.
func (ep *entryParser) parseXML(text []byte) error {
	type level struct {
		path   string
		seen   map[string]int // The number of children so far, by name.
		text   strings.Builder
		secret bool // The element's values must be hidden.
	}
	d := java.NewXMLDecoder(text)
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
			if len(stack) > maxDepth || len(top.path)+len(name) > maxPath || len(ep.entries)+len(t.Attr) > maxEntries {
				return errors.New("too large")
			}
			l := &level{path: top.path + "/" + name, seen: map[string]int{}, secret: top.secret}
			for _, a := range t.Attr { // name="password" hides the other attributes, but secret="${ajp.secret}" does not.
				if ep.suggestsSecret(a.Value) && !secret.IsSensitiveName(a.Name.Local) {
					l.secret = true
				}
			}
			for _, a := range t.Attr {
				ep.add(l.path+"/@"+a.Name.Local, a.Value, l.secret && !strings.EqualFold(a.Name.Local, "name"))
			}
			stack = append(stack, l)
		case xml.Directive: // The entities that it declares may hold passwords.
			if bytes.Contains(t, []byte("<!ENTITY")) {
				ep.add("DOCTYPE", strings.Join(strings.Fields(string(t)), " "), true)
			}
		case xml.CharData:
			top.text.Write(t)
		case xml.EndElement:
			value := strings.TrimSpace(top.text.String())
			ep.add(top.path, value, top.secret)
			stack = stack[:len(stack)-1]
			// In <name>password</name><value>..., a leaf element marks its later siblings as secret.
			if len(top.seen) == 0 && ep.suggestsSecret(value) {
				stack[len(stack)-1].secret = true
			}
		}
	}
}
