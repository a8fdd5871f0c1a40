package config

import (
	"hacluster/internal/base/schema"
	"hacluster/internal/core/cluster"
	"hacluster/internal/guard/watchdog"
)

// NodeJSONSchema returns the JSON Schema of had.toml.
func NodeJSONSchema() ([]byte, error) {
	return schema.JSONSchema("had.toml", "The settings of one node of a had cluster. Relative paths are resolved "+
		"against the directory of this file. Restart had after a change.", nodeFileKeys())
}

// nodeFileKeys declares the keys of had.toml.
func nodeFileKeys() []schema.Key {
	defaults := DefaultNode()
	port, path := schema.Integer(1, 65535), schema.NonEmptyString
	listen := schema.Either(schema.NonEmptyString, schema.ListOf(schema.NonEmptyString))
	tlsFile := func(name string) string {
		return "/etc/had/tls/" + name + ` on Linux, C:\ProgramData\had\tls\` + name + " on Windows"
	}
	return []schema.Key{
		{Name: "name", Type: schema.Name, Required: true, Example: `"tomcat1"`,
			Doc: "Name of this node in the cluster. The name cannot be changed after the node has joined."},
		{Name: "role", Type: schema.OneOf(roles), Default: cluster.RoleMember,
			Doc: "Role of this node. A member can run groups. A witness only votes, so that the cluster keeps quorum " +
				"when one member fails."},
		{Name: "addresses", Type: schema.ListOf(schema.NonEmptyString).NonEmpty(), Required: true,
			Example: `["10.0.0.11"]`,
			Doc: "IP addresses or host names at which the other nodes reach this node, preferred network first. " +
				"Do not include ports or virtual IPs."},
		{Name: "port", Type: port, Default: defaults.Port,
			Doc: "TCP port for Raft, leases and the API. All connections use mutual TLS."},
		{Name: "gossip_port", Type: port, Default: defaults.GossipPort,
			Doc: "TCP and UDP port for node discovery. It must differ from `port`."},
		{Name: "data_dir", Type: path, DefaultDoc: `/var/lib/had on Linux, C:\ProgramData\had\data on Windows`,
			Doc: "Directory for this node's copy of the cluster state. Never copy it to another node."},
		{Name: "socket", Type: path, DefaultDoc: `/run/had/had.sock on Linux, C:\ProgramData\had\run\had.sock on Windows`,
			Doc: "Local socket through which hactl connects to the agent."},
		{Name: "motd", Type: schema.Boolean, Default: defaults.MOTD,
			Doc: "Whether to show the role of this node and open incidents at a login. Linux only."},
		{Name: "tls", Doc: "Certificates and keys. `hactl init` and `hactl join` create these files.",
			Type: schema.TableOf([]schema.Key{
				{Name: "ca", Type: path, DefaultDoc: tlsFile("ca.crt"),
					Doc: "Certificate of the cluster's certificate authority (CA)."},
				{Name: "cert", Type: path, DefaultDoc: tlsFile("node.crt"), Doc: "Certificate of this node."},
				{Name: "key", Type: path, DefaultDoc: tlsFile("node.key"), Doc: "Private key of this node."},
				{Name: "gossip_key", Type: path, DefaultDoc: tlsFile("gossip.key"),
					Doc: "Key that encrypts the discovery traffic."},
			})},
		{Name: "log", Doc: "Log settings of the agent.", Type: schema.TableOf([]schema.Key{
			{Name: "level", Type: schema.OneOf(logLevels), Default: defaults.Log.Level,
				Doc: "Lowest severity that is logged."},
			{Name: "format", Type: schema.OneOf(logFormats), Default: defaults.Log.Format, Doc: "Format of the log lines."},
		})},
		{Name: "watchdog", Doc: "Watchdog device that resets this node if the agent hangs. Linux only.",
			Type: schema.TableOf([]schema.Key{
				{Name: "mode", Type: schema.OneOf(watchdog.Modes), Default: defaults.Watchdog.Mode,
					Doc: "Whether to use the watchdog: never (`off`), if the device is available (`auto`), or always " +
						"(`required`)."},
				{Name: "device", Type: path, Default: defaults.Watchdog.Device,
					Doc: "Path of the watchdog device. Only one program can use the device, so do not set " +
						"RuntimeWatchdogSec in systemd."},
				{Name: "timeout", Type: schema.Duration, Default: defaults.Watchdog.Timeout,
					Doc: "Time without a keepalive from the agent after which the machine is reset. " +
						"Use whole seconds from 5s to 10m."},
			})},
		{Name: "metrics", Doc: "Plain HTTP port for Prometheus and for the health checks of load balancers.",
			Type: schema.TableOf([]schema.Key{
				{Name: "listen", Type: listen, DefaultDoc: "disabled", Example: `"10.0.0.11:7402"`,
					Doc: `IP address and port to listen on, such as "127.0.0.1:7402", or an array of them. ` +
						"This port does not require authentication."},
			})},
		{Name: "console", Doc: "Web console. Only members can serve the console.", Type: schema.TableOf([]schema.Key{
			{Name: "listen", Type: listen, DefaultDoc: "disabled", Example: `"0.0.0.0:7403"`,
				Doc: `IP address and port to listen on, such as "0.0.0.0:7403", or an array of them. ` +
					"Use the same port on all nodes."},
			{Name: "cert", Type: path, DefaultDoc: "a certificate that the cluster creates",
				Example: `"/etc/had/console.crt"`,
				Doc:     "PEM file with the TLS certificate of the console."},
			{Name: "key", Type: path, Example: `"/etc/had/console.key"`,
				Doc: "PEM file with the private key for `cert`."},
		})},
	}
}
