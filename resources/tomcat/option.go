package tomcat

import "strings"

// option finds the CATALINA_BASE among the options of a JVM.
func option(options []string) string {
	for _, o := range options {
		if base, ok := strings.CutPrefix(o, "-Dcatalina.base="); ok {
			return base
		}
	}
	return ""
}
