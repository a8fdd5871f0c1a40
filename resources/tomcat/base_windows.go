package tomcat

import "golang.org/x/sys/windows/registry"

// parameters is where the service of Tomcat has the options of its JVM, in the view of 32-bit programs.
const parameters = `SOFTWARE\Apache Software Foundation\Procrun 2.0\`

// baseOf returns the CATALINA_BASE of a service; empty: it is not known.
func baseOf(service string, _ int) (base string, yet bool) {
	k, err := registry.OpenKey(registry.LOCAL_MACHINE, parameters+service+`\Parameters\Java`,
		registry.QUERY_VALUE|registry.WOW64_32KEY)
	if err != nil {
		return "", false
	}
	defer k.Close()
	options, _, _ := k.GetStringsValue("Options")
	return option(options), false
}

func family(pid int) []int { return []int{pid} }
