package tomcatlint

import "golang.org/x/sys/windows/registry"

// procrunKey is the key of Tomcat's service settings in the 32-bit registry view.
const procrunKey = `SOFTWARE\Apache Software Foundation\Procrun 2.0`

// findTomcats returns the Tomcats that are installed as Windows services.
func findTomcats() (all []process) {
	root, err := registry.OpenKey(registry.LOCAL_MACHINE, procrunKey, registry.ENUMERATE_SUB_KEYS|registry.WOW64_32KEY)
	if err != nil {
		return nil
	}
	defer root.Close()
	names, _ := root.ReadSubKeyNames(-1)
	for _, name := range names {
		k, err := registry.OpenKey(root, name+`\Parameters\Java`, registry.QUERY_VALUE|registry.WOW64_32KEY)
		if err != nil {
			continue
		}
		if options, _, _ := k.GetStringsValue("Options"); systemProperties(options)[baseProperty] != "" {
			all = append(all, process{options: options})
		}
		k.Close()
	}
	return all
}
