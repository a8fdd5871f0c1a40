// Package wine runs programs for Windows on a Linux machine, for tests: it installs wine in a folder of its own and
// starts machines, each with its own disk, processes and service control manager.
//
// What wine does is no evidence for what Windows does. docs/windows.md lists what no test here can show.
//
// Everything but the overlay for the compiler needs root. The package is empty on other systems.
package wine
