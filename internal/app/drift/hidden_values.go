package drift

import "slices"

// WithoutValues returns the report for a reader who may not be allowed to read the files. It names each changed file, but nothing
// in it, because no pattern recognizes every password. The versions of programs and the imported certificates are public.
func (r Report) WithoutValues() Report {
	r.Differences, r.AreValuesHidden = slices.Clone(r.Differences), true
	for i := range r.Differences {
		if d := &r.Differences[i]; d.Kind != Version && d.Kind != Equal && !d.ID.IsImportedCertificate() {
			d.Key, d.NodeValue, d.OwnerValue = "", "", ""
		}
	}
	r.Differences = slices.CompactFunc(r.Differences, func(a, b Difference) bool {
		return a.Compare(b) == 0 && a.Kind == Changed && b.Kind == Changed && a.Key == b.Key && a.Remedy() == b.Remedy()
	})
	return r
}
