package resources

import (
	"hacluster/internal/base/schema"
	"hacluster/internal/base/text"
)

// KindTomcat is a Tomcat that runs as a systemd unit or a Windows service.
const KindTomcat Kind = "tomcat"

var tomcatType = Type{
	Kind: KindTomcat,
	Keys: []schema.Key{
		{Name: "unit", Type: schema.NonEmptyString, Required: true, Example: `"tomcat10"`,
			Doc: `Name of the systemd unit or Windows service that runs Tomcat, such as "tomcat10".`},
		{Name: "catalina_base", Type: schema.AbsolutePath, Example: `"/opt/tomcat"`,
			Doc: "Directory that contains Tomcat's conf directory. The readiness checks and the file comparison use it " +
				"if the unit does not name the directory, as with an init script."},
		deployDirsKey,
		{Name: "move_sessions", Type: schema.Boolean, Default: true,
			Doc: "Whether the login sessions that Tomcat saves when it stops move to the next owner of a cold group. " +
				"A Windows member needs `had selftest` first."},
		exclusiveKey,
		freezeTimeoutKey,
	},
	Parse: func(t *schema.Table, s *Spec) {
		s.DeployDirs = parseDeployDirs(t)
		s.Unit = t.Unit("unit", "")
		s.CatalinaBase = t.AbsolutePath("catalina_base")
		s.MoveSessions = t.Bool("move_sessions", true)
	},
	ForeignKeyHint: func(t *schema.Table, key string) string {
		hint := unitSettingHint(t, key)
		if hint == "" {
			return ""
		}
		return text.Local.Choose(hint, "change the settings of the Tomcat service on every node instead, for example with Tomcat10w.exe")
	},
	UsesJournal: true,
	Calls:       CallPolicy{TimesOutStart: true},
}
