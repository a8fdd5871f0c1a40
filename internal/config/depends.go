package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"hacluster/internal/base/schema"
	"hacluster/internal/core/cluster"
)

// maxExprDepth limits the nesting of parentheses in a depends_on expression.
const maxExprDepth = 50

// parseExpr parses a depends_on expression such as "db and (cache or disk)". "and" binds tighter than "or".
// It returns nil for an empty text, and does not check whether the names exist.
func parseExpr(text string) (*cluster.Dependency, error) {
	p := exprParser{tokens: tokenizeExpr(text)}
	if len(p.tokens) == 0 {
		return nil, nil
	}
	e, err := p.parseOr(0)
	if err != nil {
		return nil, err
	}
	if t := p.peek(); t != "" {
		return nil, fmt.Errorf("unexpected %q after the end of the expression", t)
	}
	return &e, nil
}

// formatExpr is the inverse of parseExpr. It returns "" for nil.
func formatExpr(e *cluster.Dependency) string {
	if e == nil {
		return ""
	}
	join := func(children []cluster.Dependency, word string, wrap func(cluster.Dependency) bool) string {
		parts := make([]string, len(children))
		for i := range children {
			parts[i] = formatExpr(&children[i])
			if wrap(children[i]) {
				parts[i] = "(" + parts[i] + ")"
			}
		}
		return strings.Join(parts, word)
	}
	switch {
	case e.Name != "":
		return e.Name
	case len(e.All) > 0: // A nested "and" keeps its parentheses, so that it parses to the same tree.
		return join(e.All, " and ", func(c cluster.Dependency) bool { return c.Name == "" })
	default:
		return join(e.Any, " or ", func(c cluster.Dependency) bool { return len(c.Any) > 0 })
	}
}

// exprNames returns the distinct resource names in e, in order of appearance.
func exprNames(e *cluster.Dependency) []string {
	var all []string
	var walk func(e cluster.Dependency)
	walk = func(e cluster.Dependency) {
		if e.Name != "" && !slices.Contains(all, e.Name) {
			all = append(all, e.Name)
		}
		for _, c := range e.All {
			walk(c)
		}
		for _, c := range e.Any {
			walk(c)
		}
	}
	if e != nil {
		walk(*e)
	}
	return all
}

// tokenizeExpr splits at white space and parentheses.
func tokenizeExpr(text string) []string {
	text = strings.ReplaceAll(strings.ReplaceAll(text, "(", " ( "), ")", " ) ")
	return strings.Fields(text)
}

// exprParser is a recursive descent parser for depends_on. In its methods, depth is the number of open parentheses.
type exprParser struct {
	tokens []string
	pos    int
}

func (p *exprParser) peek() string {
	if p.pos < len(p.tokens) {
		return p.tokens[p.pos]
	}
	return ""
}

func (p *exprParser) parseOr(depth int) (cluster.Dependency, error) {
	build := func(operands []cluster.Dependency) cluster.Dependency { return cluster.Dependency{Any: operands} }
	return p.parseChain("or", depth, p.parseAnd, build)
}

func (p *exprParser) parseAnd(depth int) (cluster.Dependency, error) {
	build := func(operands []cluster.Dependency) cluster.Dependency { return cluster.Dependency{All: operands} }
	return p.parseChain("and", depth, p.parseTerm, build)
}

// parseChain parses operands separated by word, using next for each. It returns a single operand unchanged
// and combines several with build.
func (p *exprParser) parseChain(word string, depth int, next func(int) (cluster.Dependency, error),
	build func([]cluster.Dependency) cluster.Dependency) (cluster.Dependency, error) {
	first, err := next(depth)
	if err != nil {
		return cluster.Dependency{}, err
	}
	all := []cluster.Dependency{first}
	for p.peek() == word {
		p.pos++
		e, err := next(depth)
		if err != nil {
			return cluster.Dependency{}, err
		}
		all = append(all, e)
	}
	if len(all) == 1 {
		return first, nil
	}
	return build(all), nil
}

// parseTerm parses a resource name or an expression in parentheses.
func (p *exprParser) parseTerm(depth int) (cluster.Dependency, error) {
	switch t := p.peek(); t {
	case "":
		return cluster.Dependency{}, errors.New("a resource name is missing at the end")
	case "(":
		if depth == maxExprDepth {
			return cluster.Dependency{}, fmt.Errorf("parentheses are nested more than %d levels deep", maxExprDepth)
		}
		p.pos++
		e, err := p.parseOr(depth + 1)
		if err != nil {
			return cluster.Dependency{}, err
		}
		if p.peek() != ")" {
			return cluster.Dependency{}, errors.New("a closing parenthesis is missing")
		}
		p.pos++
		return e, nil
	case ")", "and", "or":
		return cluster.Dependency{}, fmt.Errorf("expected a resource name, but found %q", t)
	default:
		if !schema.IsName(t) {
			return cluster.Dependency{}, fmt.Errorf("%s is not a valid resource name", schema.FormatValue(t))
		}
		p.pos++
		return cluster.Dependency{Name: t}, nil
	}
}
