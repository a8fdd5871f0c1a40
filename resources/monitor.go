package resources

import (
	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
)

// KindMonitor is a service that the cluster only probes, on every node. Another program, such as systemd or Docker,
// starts and restarts it. The virtual IPs of its group go to a node on which the probes pass, as with keepalived's
// track_script.
const KindMonitor Kind = "monitor"

var monitorType = Type{
	Kind:  KindMonitor,
	Parse: func(*schema.Table, *Spec) {},
	ForeignKeyHint: func(_ *schema.Table, key string) string {
		if key != "unit" {
			return ""
		}
		return text.Local.Choose(`to monitor a unit, write probe = [{ type = "systemd", unit = "NAME" }]`,
			`to monitor a service, use a probe of type "tcp", "http" or "process"`)
	},
}
