package resources

import "hacluster/internal/schema"

// KindTomcat is a Tomcat that runs as a systemd unit or a Windows service.
const KindTomcat Kind = "tomcat"

var tomcatType = Type{
	Kind:           KindTomcat,
	Keys:           []string{"unit", "exclusive", "freeze_timeout"},
	Required:       []string{"unit"},
	Parse:          func(t *schema.Table, s *Spec) { s.Unit = t.Unit("unit", "") },
	ForeignKeyHint: unitSettingHint,
	UsesJournal:    true,
	Calls:          CallPolicy{TimesOutStart: true},
}
