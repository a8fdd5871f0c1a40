package resources

import (
	"fmt"
	"strings"

	"hacluster/internal/base/schema"
)

// KindSystemd is a unit that systemd runs.
const KindSystemd Kind = "systemd"

var systemdType = Type{
	Kind: KindSystemd,
	Keys: []schema.Key{
		{Name: "unit", Type: schema.NonEmptyString, Required: true, Example: `"tomcat10.service"`,
			Doc: `Name of the systemd unit, such as "tomcat10.service".`},
		cgroupKey,
		deployDirsKey,
		exclusiveKey,
		freezeTimeoutKey,
	},
	Parse: func(t *schema.Table, s *Spec) {
		s.DeployDirs = parseDeployDirs(t)
		s.Unit = t.Unit("unit", "")
		s.Cgroup = parseCgroup(t, s.Unit)
	},
	ForeignKeyHint: unitSettingHint,
	UsesJournal:    true,
}

// unitDirectives maps keys of other resource types to the equivalent unit settings (systemd.exec(5),
// systemd.kill(5)).
var unitDirectives = map[string]string{"env": "Environment=NAME=value", "dir": "WorkingDirectory=/path",
	"user":        "User=name",
	"stop_signal": "KillSignal=SIGTERM"}

// unitSettingHint explains how to set the equivalent of key in the unit. It returns "" if there is no
// equivalent.
func unitSettingHint(t *schema.Table, key string) string {
	directive, ok := unitDirectives[key]
	if !ok {
		return ""
	}
	unit, _ := t.Value("unit").(string)
	if unit == "" {
		unit = "UNIT"
	}
	hint := fmt.Sprintf("set it in the unit instead: on every node, run `systemctl edit %s` and add %s under "+
		"[Service]", unit,
		directive)
	if key == "env" {
		hint += fmt.Sprintf(", or use the unit's EnvironmentFile=, such as /etc/default/%s",
			strings.TrimSuffix(unit, ".service"))
	}
	return hint
}
