package installation

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// maxVariants limits the ways in which one line of Apache's configuration is expanded.
const maxVariants = 8

// apacheVariables follows Define and UnDefine. After a section that may not apply, a variable has several possible values.
type apacheVariables struct {
	env        map[string]string
	defines    map[string][]string // They have priority over env. The latest value is last.
	isSet      map[string]bool     // The names that <IfDefine> finds.
	isDoubtful map[string]bool     // The names for which isSet depends on a section that may not apply.
	sections   []apacheSection     // The open conditional sections.
}

type apacheSection struct {
	isSkipped bool                // This section or an outer one does not apply.
	earlier   map[string][]string // The values that the section has replaced. It is nil if the condition is known.
}

func newApacheVariables(env map[string]string) apacheVariables {
	return apacheVariables{env: env, defines: map[string][]string{}, isSet: map[string]bool{}, isDoubtful: map[string]bool{}}
}

func (v *apacheVariables) lookUp(name string) []string {
	if value, isInEnv := v.env[name]; isInEnv && len(v.defines[name]) == 0 {
		return []string{value}
	}
	return v.defines[name]
}

var apacheVariable = regexp.MustCompile(`\$\{[^}]*\}`)

// expand returns the texts that a line may have after Apache has replaced ${NAME} once. It keeps a name that is unknown,
// or that has too many values.
func (v *apacheVariables) expand(line string) (variants []string) {
	choices := []map[string]string{{}}
	for _, reference := range apacheVariable.FindAllString(line, -1) {
		values := v.lookUp(reference[2 : len(reference)-1])
		if _, isChosen := choices[0][reference]; isChosen || len(values) == 0 || len(choices)*len(values) > maxVariants {
			continue
		}
		var extended []map[string]string
		for _, choice := range choices {
			for i, value := range values {
				if i > 0 {
					choice = maps.Clone(choice)
				}
				choice[reference] = value
				extended = append(extended, choice)
			}
		}
		choices = extended
	}

	for _, choice := range choices {
		budget := 4 * maxPathBytes
		variants = append(variants, apacheVariable.ReplaceAllStringFunc(line, func(reference string) string {
			value, isKnown := choice[reference]
			if !isKnown || len(value) > budget {
				return reference
			}
			budget -= len(value)
			return value
		}))
	}
	return variants
}

func (v *apacheVariables) isSkipped() bool {
	return len(v.sections) > 0 && v.sections[len(v.sections)-1].isSkipped
}

func (v *apacheVariables) openIfDefine(condition string) {
	name, isNegated := strings.CutPrefix(condition, "!")
	if v.isDoubtful[name] {
		v.openUncertainSection()
		return
	}
	v.sections = append(v.sections, apacheSection{isSkipped: v.isSkipped() || v.isSet[name] == isNegated})
}

func (v *apacheVariables) openUncertainSection() {
	v.sections = append(v.sections, apacheSection{isSkipped: v.isSkipped(), earlier: map[string][]string{}})
}

// closeSection makes the values from before an uncertain section possible again.
func (v *apacheVariables) closeSection() {
	if len(v.sections) == 0 {
		return
	}
	last := len(v.sections) - 1
	for name, earlier := range v.sections[last].earlier { // order-free: the variables are independent
		v.defines[name], v.isDoubtful[name] = joinValues(earlier, v.lookUp(name)), true
	}
	v.sections = v.sections[:last]
}

// joinValues returns the distinct values of two lists, but only one more than expand accepts.
func joinValues(earlier, later []string) []string {
	isRepeated := func(value string) bool { return slices.Contains(later, value) }
	all := append(slices.DeleteFunc(slices.Clone(earlier), isRepeated), later...)
	return all[:min(len(all), maxVariants+1)]
}

// define applies Define or UnDefine. isAlternative keeps the current values possible.
func (v *apacheVariables) define(isSet bool, args []string, isAlternative bool) {
	name, values := args[0], args[1:]

	// In a section that does not apply, Define only provides a value for the paths of that section.
	if v.isSkipped() {
		if isSet && len(v.lookUp(name)) == 0 {
			v.defines[name] = values
		}
		return
	}

	const maxDepth = 32 // It limits the work for one line.
	for _, section := range v.sections[:min(len(v.sections), maxDepth)] {
		if _, isSaved := section.earlier[name]; !isSaved && section.earlier != nil {
			section.earlier[name] = v.lookUp(name)
		}
	}
	v.isSet[name], v.isDoubtful[name] = isSet, false
	switch {
	case !isSet:
		delete(v.defines, name)
	case isAlternative:
		v.defines[name] = joinValues(v.defines[name], values)
	case len(values) > 0:
		v.defines[name] = values
	}
}
