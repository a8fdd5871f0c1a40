package main

import "golang.org/x/sys/windows/svc/eventlog"

// eventMessageFiles lists the files from which Windows takes the text of an event. Each defines its IDs as "%1", which
// shows the logged line unchanged. EventCreate.exe defines only the IDs up to 1000, and those of incidents are higher.
// EventLogMessages.dll, which New-EventLog also registers, defines all IDs. It is part of the .NET Framework 4, which
// Windows installs by default. Without it, an incident is shown after a notice that its description was not found.
const eventMessageFiles = `%SystemRoot%\Microsoft.NET\Framework\v4.0.30319\EventLogMessages.dll;` +
	`%SystemRoot%\System32\EventCreate.exe`

// registerEventSource registers a source in the Application log, and replaces any earlier registration.
func registerEventSource(name string) error {
	_ = eventlog.Remove(name) // Installing fails if the source exists.
	return eventlog.Install(name, eventMessageFiles, true, eventlog.Error|eventlog.Warning|eventlog.Info)
}
