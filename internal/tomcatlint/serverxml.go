package tomcatlint

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/java"
)

// path returns the path of a file of the Tomcat. A relative name starts at CATALINA_BASE.
func (p process) path(name string) string {
	if !filepath.IsAbs(name) {
		name = filepath.Join(p.base(), name)
	}
	return filepath.Clean(name)
}

// serverXMLName returns the main configuration file, which the option -config can replace.
func (p process) serverXMLName() string {
	if i := slices.Index(p.options, "-config"); i >= 0 && i+1 < len(p.options) {
		return p.options[i+1]
	}
	return filepath.Join("conf", "server.xml")
}

// readServerXML parses server.xml and the files that it includes. Errors never quote these files.
func (p process) readServerXML() (serverElement, error) {
	var server serverElement
	text, err := p.readFile(p.path(p.serverXMLName()))
	if err == nil {
		text, err = p.expandEntities(text)
	}
	if err != nil {
		return server, err
	}
	if err := java.NewXMLDecoder(text).Decode(&server); err != nil {
		// The decoder's message would show a viewer the text around the error, such as a password that contains "&".
		if syntax, ok := errors.AsType[*xml.SyntaxError](err); ok {
			return server, fmt.Errorf("server.xml has a syntax error near line %d", syntax.Line)
		}
		return server, errors.New("server.xml is not valid XML")
	}
	return server, nil
}

var entityReference = regexp.MustCompile(`&[\w.:-]+;`)

// maxExpansions limits the entity references of a document, which can be recursive.
const maxExpansions = 256

// expandEntities replaces the references to the entities that a document declares.
func (p process) expandEntities(text []byte) ([]byte, error) {
	entities := java.Entities(text)
	if len(entities) == 0 {
		return text, nil
	}
	var done []byte
	rest := java.StripComments(text)
	for expansions := 0; ; {
		at := entityReference.FindIndex(rest)
		if at == nil {
			return append(done, rest...), nil
		}
		entity, declared := entities[string(rest[at[0]+1:at[1]-1])]
		if !declared {
			done, rest = append(done, rest[:at[1]]...), rest[at[1]:]
			continue
		}
		done = append(done, rest[:at[0]]...)
		// XML forbids this (section 3.1), and it would copy a whole file into a value that is reported.
		if entity.IsFile && endsInsideTag(done) {
			return nil, errors.New("server.xml includes a file in an attribute")
		}
		value, err := p.readEntity(entity)
		if err != nil {
			return nil, err
		}
		rest = slices.Concat(value, rest[at[1]:])
		expansions++
		if expansions > maxExpansions || len(done)+len(rest) > maxFileBytes {
			return nil, errors.New("server.xml includes too much text")
		}
	}
}

// unfinishedTag matches a start tag without its closing ">".
var unfinishedTag = regexp.MustCompile(`^<[^!](?:[^>"']|"[^"]*"|'[^']*')*(?:"[^"]*|'[^']*)?$`)

// endsInsideTag relies on the rule that the value of an attribute cannot contain "<".
func endsInsideTag(text []byte) bool {
	return unfinishedTag.Match(text[max(0, bytes.LastIndexByte(text, '<')):])
}

func (p process) readEntity(e java.Entity) ([]byte, error) {
	if !e.IsFile {
		return []byte(e.Value), nil
	}
	name := e.Value
	if u, err := url.Parse(name); err == nil && u.Scheme == "file" {
		name = u.Opaque + u.Path
		if filepath.VolumeName(strings.TrimPrefix(name, "/")) != "" { // As in file:///C:/conf/hosts.xml.
			name = strings.TrimPrefix(name, "/")
		}
	}
	if strings.Contains(name, "://") { // The URL may contain a password.
		return nil, errors.New("server.xml includes a file from the network")
	}
	if !filepath.IsAbs(name) {
		name = filepath.Join(filepath.Dir(p.serverXMLName()), name)
	}
	if err := p.fileSystem().CheckInclude(p.path(name)); err != nil {
		return nil, err
	}
	text, err := p.readFile(p.path(name))
	return java.StripComments(text), err
}
