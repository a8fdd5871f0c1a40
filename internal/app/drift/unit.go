package drift

// parseUnit is parse for the unit of a service. It hides every line, because a unit often holds passwords under any name and in
// continued lines, although all local users can read it.
func (ep *entryParser) parseUnit(name string, text []byte) ([]Entry, bool) {
	ep.private = true
	return ep.parse(name+".conf", text) // A unit has the comments of a drop-in.
}
