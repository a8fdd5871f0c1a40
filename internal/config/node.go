package config

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"hacluster/internal/base/schema"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/cluster"
	"hacluster/internal/guard/watchdog"
)

// NodeFile returns the default path of had.toml.
func NodeFile() string { return InstanceFile("") }

// InstanceFile returns the path of had.toml for a named instance. An instance is an additional agent on this
// machine that acts as the witness of another cluster.
func InstanceFile(instance string) string {
	etc, _, _ := instanceDirs(instance)
	return filepath.Join(etc, "had.toml")
}

// instanceDirs returns the configuration, data and runtime directories of an instance. The empty name is the
// main agent.
func instanceDirs(instance string) (etc, data, run string) {
	etc, data, run = defaultDirs()
	if instance != "" {
		at := "@" + instance
		etc, data, run = etc+at, data+at, run+at
	}
	return etc, data, run
}

// DefaultNode returns the defaults of had.toml. Name and Addresses have none.
func DefaultNode() Node { return DefaultInstance("") }

// DefaultInstance is like DefaultNode, with the directories of the named instance.
func DefaultInstance(instance string) Node {
	etc, data, run := instanceDirs(instance)
	tls := filepath.Join(etc, "tls")
	return Node{
		Role:       cluster.RoleMember,
		Port:       7400,
		GossipPort: 7401,
		DataDir:    data,
		Socket:     filepath.Join(run, "had.sock"),
		MOTD:       true,
		TLS: TLSFiles{
			CA:        filepath.Join(tls, "ca.crt"),
			Cert:      filepath.Join(tls, "node.crt"),
			Key:       filepath.Join(tls, "node.key"),
			GossipKey: filepath.Join(tls, "gossip.key"),
		},
		Log: Log{Level: "info", Format: "text"},
		Watchdog: Watchdog{Mode: watchdog.Off, Device: watchdog.DefaultDevice,
			Timeout: watchdog.DefaultTimeout},
	}
}

// LoadNode reads and validates had.toml. If the file is readable, the returned error joins all errors in it;
// see schema.Errors.
func LoadNode(file string) (Node, error) {
	text, err := schema.ReadFile(file)
	if err != nil {
		return Node{}, fmt.Errorf("reading the node configuration: %w", err)
	}
	n, err := ParseNode(file, text)
	if err == nil && n.Watchdog.Mode == watchdog.Required && !hasWatchdog {
		err = schema.Error{File: file, Key: "watchdog.mode", Reason: "the watchdog is only supported on Linux",
			Hint: "remove the [watchdog] table"}
	}
	return n, err
}

// ParseNode parses and validates the text of had.toml. file is the name used in messages, and relative paths
// are resolved against its directory.
func ParseNode(file string, text []byte) (Node, error) {
	t, err := schema.Open(file, text, nodeSchema())
	if err != nil {
		return Node{}, err
	}
	n := DefaultNode()
	n.Name = parseName(t, "node")
	n.Role = schema.Enum(t, "role", n.Role, roles)
	n.Addresses = parseNodeAddresses(t)
	n.Port = t.Int("port", n.Port, 1, 65535)
	n.GossipPort = t.Int("gossip_port", n.GossipPort, 1, 65535)
	if n.Port == n.GossipPort {
		key := "gossip_port"
		if !t.Has(key) {
			key = "port"
		}
		t.Errorf(key, "use two different ports", "port and gossip_port are both %d", n.Port)
	}
	n.DataDir = parseFilePath(t, "data_dir", n.DataDir)
	n.Socket = parseFilePath(t, "socket", n.Socket)
	n.MOTD = t.Bool("motd", n.MOTD)
	tls := t.Sub("tls")
	n.TLS.CA = parseFilePath(tls, "ca", n.TLS.CA)
	n.TLS.Cert = parseFilePath(tls, "cert", n.TLS.Cert)
	n.TLS.Key = parseFilePath(tls, "key", n.TLS.Key)
	n.TLS.GossipKey = parseFilePath(tls, "gossip_key", n.TLS.GossipKey)
	log := t.Sub("log")
	n.Log.Level = schema.Enum(log, "level", n.Log.Level, logLevels)
	n.Log.Format = schema.Enum(log, "format", n.Log.Format, logFormats)
	watchdog := t.Sub("watchdog")
	n.Watchdog = parseWatchdog(watchdog, n.Watchdog)
	metrics := t.Sub("metrics")
	n.Metrics = parseListen(metrics, metricsPort, n.Port, n.GossipPort)
	console := t.Sub("console")
	n.Console = parseConsole(console, n)
	t.RejectUnknownKeys()
	tls.RejectUnknownKeys()
	log.RejectUnknownKeys()
	watchdog.RejectUnknownKeys()
	metrics.RejectUnknownKeys()
	console.RejectUnknownKeys()
	if err := t.Err(); err != nil {
		return Node{}, err
	}
	return n, nil
}

// parseFilePath reads a path. A relative path is resolved against the directory of the file, not the working
// directory.
func parseFilePath(t *schema.Table, key, def string) string {
	path := t.Str(key, def)
	if t.Has(key) && path == "" {
		t.Errorf(key, "remove the key to use the default "+def, "the path is empty")
		return def
	}
	if path == def {
		return path
	}
	return resolvePath(filepath.Dir(t.File()), path)
}

// resolvePath resolves path against dir. On Windows, a path that begins with a single separator gets the
// drive of dir instead of the current drive.
func resolvePath(dir, path string) string {
	separators := len(path) - len(strings.TrimLeft(path, `/\`))
	dirHasDrive := len(dir) > 1 && dir[1] == ':'
	switch {
	case separators == 1 && dirHasDrive:
		return dir[:2] + path
	case separators > 0, schema.IsAbs(path):
		return path
	}
	return filepath.Join(dir, path)
}

func parseNodeAddresses(t *schema.Table) []string {
	const example = `addresses = ["10.0.0.11"]`
	const hint = "list the addresses at which the other nodes reach this node, such as " + example
	if !t.Has("addresses") {
		t.Errorf("addresses", hint, "this key is required")
		return nil
	}
	elems := t.List("addresses", example)
	if t.IsEmptyArray("addresses") {
		t.Errorf("addresses", hint, "the array is empty")
	}
	for _, e := range elems {
		if reason, hint := schema.ValidateHost(e.Value); reason != "" {
			t.ErrorfAt(e.Line, "addresses", hint, "%q %s", e.Value, reason)
		}
	}
	return schema.Values(elems)
}

var plainAddress = regexp.MustCompile(`^[\w.:%\[\]-]{1,300}$`) // This also restricts the zone of an IPv6 address.

const maxAddresses = 32 // per node

// CheckAddresses validates the host:port addresses that another node reports for itself. The input is
// untrusted, and administrators paste these addresses into shell commands.
func CheckAddresses(all []string) error {
	switch n := len(all); {
	case n == 0:
		return errors.New("the node has no address")
	case n > maxAddresses: // Every node stores the list.
		return fmt.Errorf("the node has %d addresses, but the limit is %d", n, maxAddresses)
	}
	for _, a := range all {
		host, _, err := net.SplitHostPort(a)
		if err != nil {
			return err
		}
		if reason, _ := schema.ValidateHost(host); reason != "" || !plainAddress.MatchString(a) {
			return fmt.Errorf("%q is not a valid node address", a)
		}
	}
	return nil
}

// Encode returns a commented had.toml that ParseNode reads back to the same value. Paths are written
// unchanged, so a relative path will be resolved against the directory of the new file.
func (n Node) Encode() []byte {
	var b bytes.Buffer
	printf := func(format string, args ...any) { fmt.Fprintf(&b, format, args...) }
	addresses := make([]string, len(n.Addresses))
	for i, a := range n.Addresses {
		addresses[i] = schema.Quote(a)
	}
	printf("# Settings of this node. Restart had after you change this file.\n" +
		"# Groups and resources are defined in cluster.toml, which `hactl apply` distributes to all nodes.\n\n")
	printf("# Name of this node in the cluster. Do not change it.\nname = %s\n\n", schema.Quote(n.Name))
	printf("# A member can run groups. A witness only votes, so that the cluster keeps quorum when a member fails.\nrole = %s\n\n",
		schema.Quote(string(n.Role)))
	printf("# IP addresses or host names at which the other nodes reach this node, preferred network first.\n" +
		"# Do not list a virtual IP here.\n")
	printf("addresses = [%s]\n\n", strings.Join(addresses, ", "))
	printf("# TCP port for Raft, leases and the API. All connections use mutual TLS.\nport = %d\n\n", n.Port)
	printf("# TCP and UDP port for node discovery. The traffic is encrypted.\ngossip_port = %d\n\n", n.GossipPort)
	printf("# Directory for this node's copy of the cluster state. Never copy it to another node.\ndata_dir = %s\n\n", schema.Quote(n.DataDir))
	printf("# Local socket for hactl. The permissions of its directory control who can connect.\nsocket = %s\n\n",
		schema.Quote(n.Socket))
	if !n.MOTD {
		printf("# Whether to show the role of this node and open incidents at a login.\nmotd = false\n\n")
	}
	printf("# Certificates and keys, created by `hactl init` or `hactl join`.\n"+
		"[tls]\nca = %s\ncert = %s\nkey = %s\ngossip_key = %s\n\n",
		schema.Quote(n.TLS.CA), schema.Quote(n.TLS.Cert), schema.Quote(n.TLS.Key), schema.Quote(n.TLS.GossipKey))
	printf("[log]\n# Lowest severity that is logged: debug, info, warn or error.\nlevel = %s\n"+
		"# Log format: text or json.\nformat = %s\n", schema.Quote(n.Log.Level),
		schema.Quote(n.Log.Format))
	if hasWatchdog || n.Watchdog != DefaultNode().Watchdog {
		printf("\n# The watchdog resets this node if the agent hangs.\n"+
			"# The mode is off, auto (use the device if it is available) or required.\n[watchdog]\n"+
			"mode = %s\ndevice = %s\n", schema.Quote(string(n.Watchdog.Mode)), schema.Quote(n.Watchdog.Device))
		printf("# Time without a keepalive from the agent after which the node is reset.\ntimeout = %s\n",
			schema.Quote(timefmt.Setting(n.Watchdog.Timeout)))
	}
	n.encodeListeners(&b)
	return b.Bytes()
}

// Watchdog is the [watchdog] table of had.toml.
type Watchdog struct {
	Mode    watchdog.Mode
	Device  string
	Timeout time.Duration
}

// parseWatchdog reads [watchdog] of had.toml.
func parseWatchdog(t *schema.Table, def Watchdog) Watchdog {
	w := Watchdog{Mode: schema.Enum(t, "mode", def.Mode, watchdog.Modes),
		Device: parseFilePath(t, "device", def.Device)}
	w.Timeout = t.Duration("timeout", def.Timeout, time.Second)
	if w.Timeout > watchdog.MaxTimeout {
		t.Errorf("timeout", "use a value from 5s to 10m", "%s is too long", timefmt.Setting(w.Timeout))
	}
	if w.Timeout < watchdog.MinTimeout {
		t.Errorf("timeout", "use a value from 5s to 10m",
			"%s is too short: the watchdog could reset a healthy node while had restarts",
			timefmt.Setting(w.Timeout))
	}
	if w.Timeout%time.Second != 0 {
		t.Errorf("timeout", `use whole seconds, such as "20s"`, "%s is not a whole number of seconds",
			timefmt.Setting(w.Timeout))
	}
	return w
}
