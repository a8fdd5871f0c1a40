package confgen

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/app/java"
)

// This file turns on session replication in existing files of Tomcat. Everything else in them stays as it is.

// ClusterElement returns the <Cluster> element for the node self, indented for its place inside <Engine>.
func ClusterElement(pool Pool, self Member) string {
	w := newXMLWriter(pool.System)
	w.indent = "      "
	w.writeSessionReplication(pool, self)
	return w.String()
}

// SetCluster returns a server.xml whose <Engine> has the result of ClusterElement. It replaces an existing <Cluster>.
func SetCluster(serverXML []byte, cluster string) ([]byte, error) {
	const engine = "/Server/Service/Engine"
	elements, err := locateElements(serverXML)
	if err != nil {
		return nil, err
	}
	if len(elements[engine]) != 1 || len(elements[engine+"/Host"]) == 0 {
		return nil, errors.New("the file does not have exactly one <Engine> with a <Host>")
	}
	if len(elements[engine+"/Host/Cluster"]) > 0 {
		return nil, errors.New("a <Host> has its own <Cluster> element")
	}

	if old := elements[engine+"/Cluster"]; len(old) > 0 {
		withoutComment := strings.TrimSpace(cluster[strings.Index(cluster, "<Cluster"):])
		return slices.Concat(serverXML[:old[0].start], []byte(withoutComment), serverXML[old[0].end:]), nil
	}
	at := elements[engine][0].content
	return slices.Concat(serverXML[:at], []byte("\n"+cluster), serverXML[at:]), nil
}

// RemoveManager returns a context.xml without the standard <Manager>, which would override the manager of the <Cluster>.
// It returns an error for a manager that stores sessions in another way, because the administrator has chosen that way.
func RemoveManager(contextXML []byte) ([]byte, error) {
	elements, err := locateElements(contextXML)
	if err != nil {
		return nil, err
	}
	for _, manager := range slices.Backward(elements["/Context/Manager"]) {
		switch {
		case manager.class == "", manager.class == "org.apache.catalina.session.StandardManager":
			contextXML = slices.Concat(contextXML[:manager.start], contextXML[manager.end:])
		case !strings.HasPrefix(manager.class, "org.apache.catalina.ha."):
			return nil, fmt.Errorf("its <Manager> of class %.100q would override replication", manager.class)
		}
	}
	return contextXML, nil
}

// SessionKey returns the encryption key in catalina.properties, or "".
func SessionKey(properties []byte) string {
	all, _ := java.Properties(properties) // Tomcat finds no key in an invalid file either.
	return maps.Collect(all)["session.key"]
}

var sessionKeyLine = regexp.MustCompile(`(?m)^[ \t]*session\.key[ \t=:].*\n?`)

// SetSessionKey returns a catalina.properties with the encryption key.
func SetSessionKey(properties []byte, key string) []byte {
	if SessionKey(properties) == key {
		return properties
	}
	return append(sessionKeyLine.ReplaceAll(properties, nil), "\nsession.key="+key+"\n"...)
}

// element is the place of an XML element in a file, as byte offsets.
type element struct {
	path                string
	class               string // The attribute className.
	start, content, end int64
}

// maxPathBytes limits the nesting of elements, because Tomcat's user may have written the file.
const maxPathBytes = 256

// locateElements returns the elements of a document by their paths, such as /Server/Service.
func locateElements(text []byte) (map[string][]element, error) {
	// The decoder would convert ISO 8859-1, which changes the offsets.
	ascii := bytes.Clone(text)
	for i, b := range ascii {
		if b >= 0x80 {
			ascii[i] = 'x'
		}
	}

	decoder := java.NewXMLDecoder(ascii)
	found, open := map[string][]element{}, []element{{}}
	for {
		start, current := decoder.InputOffset(), open[len(open)-1]
		token, err := decoder.Token()
		if errors.Is(err, io.EOF) {
			return found, nil
		}
		if err != nil || len(current.path) > maxPathBytes {
			line, _ := decoder.InputPos()
			return nil, fmt.Errorf("the XML is invalid near line %d", line)
		}

		switch tag := token.(type) {
		case xml.StartElement:
			child := element{path: current.path + "/" + tag.Name.Local, start: start, content: decoder.InputOffset()}
			for _, attribute := range tag.Attr {
				if attribute.Name.Local == "className" {
					child.class = attribute.Value
				}
			}
			open = append(open, child)
		case xml.EndElement:
			current.end = decoder.InputOffset()
			found[current.path] = append(found[current.path], current)
			open = open[:len(open)-1]
		}
	}
}
