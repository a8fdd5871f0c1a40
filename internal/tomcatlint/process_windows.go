package tomcatlint

import (
	"strings"

	"golang.org/x/sys/windows/registry"
)

// procrunKey is the key of Tomcat's service settings in the 32-bit registry view.
const procrunKey = `SOFTWARE\Apache Software Foundation\Procrun 2.0`

// findTomcats returns the Tomcats among the Windows services.
func findTomcats(services []Service) (all []process) {
	root, err := registry.OpenKey(registry.LOCAL_MACHINE, procrunKey, registry.ENUMERATE_SUB_KEYS|registry.WOW64_32KEY)
	if err != nil {
		return nil
	}
	defer root.Close()
	for _, s := range services {
		name := strings.TrimSuffix(s.Unit, ".service")
		k, err := registry.OpenKey(root, name+`\Parameters\Java`, registry.QUERY_VALUE|registry.WOW64_32KEY)
		if err != nil {
			continue
		}
		if options, _, _ := k.GetStringsValue("Options"); (process{options: options}).base() != "" {
			all = append(all, process{options: options}.withService(name, s.PIDs))
		}
		k.Close()
	}
	return all
}
