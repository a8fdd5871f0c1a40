package tomcatlint

import "golang.org/x/sys/windows/registry"

// procrunKey is where those of Tomcat have their settings, in the view of 32-bit programs.
const procrunKey = `SOFTWARE\Apache Software Foundation\Procrun 2.0`

// findTomcats finds the Tomcats that are services of this machine.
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
