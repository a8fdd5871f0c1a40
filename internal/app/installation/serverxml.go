package installation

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

	"hacluster/internal/app/java"
)

// ServerElement holds the relevant parts of server.xml.
type ServerElement struct {
	Port       string `xml:"port,attr"`       // The shutdown port, which -1 turns off.
	PortOffset string `xml:"portOffset,attr"` // Tomcat adds it to all ports.
	Services   []struct {
		Connectors []ConnectorElement `xml:"Connector"`
		Engine     engineElement      `xml:"Engine"`
	} `xml:"Service"`
}

type engineElement struct {
	Name    string          `xml:"name,attr"`
	Default string          `xml:"defaultHost,attr"`
	Route   string          `xml:"jvmRoute,attr"`
	Cluster *clusterElement `xml:"Cluster"`
	Hosts   []hostElement   `xml:"Host"`
}

// ConnectorElement is a <Connector>, whose properties are not expanded yet.
type ConnectorElement struct {
	Protocol       string `xml:"protocol,attr"`
	Port           string `xml:"port,attr"`
	Address        string `xml:"address,attr"`
	Secret         string `xml:"secret,attr"`
	RequiredSecret string `xml:"requiredSecret,attr"` // The deprecated name of secret.
	SecretRequired string `xml:"secretRequired,attr"`
	TLS            string `xml:"SSLEnabled,attr"`
	tlsAttributes
}

type hostElement struct {
	Name       string           `xml:"name,attr"`
	Base       string           `xml:"appBase,attr"`
	LegacyBase string           `xml:"legacyAppBase,attr"`
	Unpack     string           `xml:"unpackWARs,attr"`
	WorkDir    string           `xml:"workDir,attr"`
	Cluster    *clusterElement  `xml:"Cluster"`
	Contexts   []contextElement `xml:"Context"`

	XMLBase         string `xml:"xmlBase,attr"`
	AutoDeploy      string `xml:"autoDeploy,attr"`
	DeployOnStartup string `xml:"deployOnStartup,attr"`
	DeployIgnore    string `xml:"deployIgnore,attr"`
}

type contextElement struct {
	Path    string          `xml:"path,attr"`
	DocBase *string         `xml:"docBase,attr"` // An empty value stands for the appBase.
	WorkDir string          `xml:"workDir,attr"`
	Unpack  string          `xml:"unpackWAR,attr"`
	Manager *managerElement `xml:"Manager"`
	// Resources has <PreResources>, <PostResources> and <JarResources>, which add files from elsewhere to an application.
	Resources struct {
		Sets []struct {
			Base string `xml:"base,attr"`
		} `xml:",any"`
	} `xml:"Resources"`
}

// tlsAttributes holds the attributes of <Connector>, <SSLHostConfig> and <Certificate> that name files.
type tlsAttributes struct {
	Key         string `xml:"certificateKeyFile,attr"`
	Keystore    string `xml:"certificateKeystoreFile,attr"`
	Certificate string `xml:"certificateFile,attr"`
	Chain       string `xml:"certificateChainFile,attr"`
	Truststore  string `xml:"truststoreFile,attr"`
	Authorities string `xml:"caCertificateFile,attr"`

	KeyPassword      string `xml:"certificateKeyPasswordFile,attr"`
	KeystorePassword string `xml:"certificateKeystorePasswordFile,attr"`
	RevocationList   string `xml:"certificateRevocationListFile,attr"`
	RevocationLists  string `xml:"certificateRevocationListPath,attr"`

	// Tomcat 9 and earlier also accept these names.
	OldKey            string `xml:"SSLCertificateKeyFile,attr"`
	OldKeystore       string `xml:"keystoreFile,attr"`
	OldCertificate    string `xml:"SSLCertificateFile,attr"`
	OldChain          string `xml:"SSLCertificateChainFile,attr"`
	OldRevocationList string `xml:"crlFile,attr"`

	HostConfigs  []tlsAttributes `xml:"SSLHostConfig"`
	Certificates []tlsAttributes `xml:"Certificate"`
}

// path returns the path of a file of the Tomcat. A relative name starts at CATALINA_BASE.
func (r *serverReader) path(name string) string {
	if !filepath.IsAbs(name) {
		name = filepath.Join(r.base, name)
	}
	return filepath.Clean(name)
}

// serverXMLName returns the main configuration file, which the option -config can replace.
func (r *serverReader) serverXMLName() string {
	if i := slices.Index(r.Options, "-config"); i >= 0 && i+1 < len(r.Options) {
		return r.Options[i+1]
	}
	return filepath.Join("conf", "server.xml")
}

// readServerXML parses server.xml and the files that it includes. Errors never quote these files.
func (r *serverReader) readServerXML() (ServerElement, error) {
	var server ServerElement
	text, err := r.readXML(r.path(r.serverXMLName()))
	if err == nil {
		text, err = r.expandEntities(text)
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

// readXML returns an XML file in UTF-8.
func (r *serverReader) readXML(path string) ([]byte, error) {
	content, err := r.readFile(path)
	if err != nil {
		return nil, err
	}
	text, err := java.DecodeXML(content)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", filepath.Base(path), err)
	}
	return text, nil
}

var entityReference = regexp.MustCompile(`&[\w.:-]+;`)

// maxExpansions limits the entity references of a document, which can be recursive.
const maxExpansions = 256

// expandEntities replaces the references to the entities that a document declares.
func (r *serverReader) expandEntities(text []byte) ([]byte, error) {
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
		value, err := r.readEntity(entity)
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

func (r *serverReader) readEntity(e java.Entity) ([]byte, error) {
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
		name = filepath.Join(filepath.Dir(r.serverXMLName()), name)
	}
	if err := r.Files.CheckInclude(r.path(name)); err != nil {
		return nil, err
	}
	r.sources = append(r.sources, r.path(name))
	text, err := r.readXML(r.path(name))
	return java.StripComments(text), err
}
