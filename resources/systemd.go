package resources

import (
	"fmt"
	"strings"

	"hacluster/internal/schema"
)

// KindSystemd is a unit that systemd runs.
const KindSystemd Kind = "systemd"

var systemdType = Type{Kind: KindSystemd, Keys: []string{"unit", "exclusive", "freeze_timeout"},
	Required:       []string{"unit"},
	Parse:          func(t *schema.Table, s *Spec) { s.Unit = t.Unit("unit", "") },
	ForeignKeyHint: inUnit, UsesJournal: true}

// directives are the settings of a unit that do what keys of other types do (systemd.exec(5), systemd.kill(5)).
var directives = map[string]string{"env": "Environment=NAME=value", "dir": "WorkingDirectory=/path",
	"user":        "User=name",
	"stop_signal": "KillSignal=SIGTERM"}

// inUnit advises how an administrator changes the unit itself.
func inUnit(t *schema.Table, key string) string {
	directive, ok := directives[key]
	if !ok {
		return ""
	}
	unit, _ := t.Value("unit").(string)
	if unit == "" {
		unit = "UNIT"
	}
	hint := fmt.Sprintf("set it in the unit, on every node: `systemctl edit %s`, and there [Service] and %s", unit,
		directive)
	if key == "env" {
		hint += fmt.Sprintf("; or in the file that its EnvironmentFile= names, such as /etc/default/%s",
			strings.TrimSuffix(unit, ".service"))
	}
	return hint
}
