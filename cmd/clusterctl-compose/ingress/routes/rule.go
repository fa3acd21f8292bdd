package routes

import (
	"regexp"
	"slices"
	"strings"
)

// termsMax bounds the alternatives of a rule, which multiply.
const termsMax = 1024

var matcher = regexp.MustCompile(`(?i)(Host|PathPrefix|Path|ClientIP)\(([^()]*)\)`)

// term is one alternative of a rule. A request must match an item of each list that is not nil.
type term struct {
	hosts, paths, callers []string
	exact                 bool // the paths are no prefixes
}

// ruleParser reads a rule in which each matcher has been replaced by a letter.
type ruleParser struct {
	shape    string
	matchers []term
	failed   bool
}

func newRuleParser(rule string) *ruleParser {
	p := &ruleParser{}
	shape := matcher.ReplaceAllStringFunc(rule, func(text string) string {
		found, values := matcher.FindStringSubmatch(text), []string{}
		for _, value := range list(found[2]) {
			values = append(values, strings.Trim(value, "`\""))
		}
		letter, t := "E", term{paths: values, exact: true}
		switch strings.ToLower(found[1]) {
		case "host":
			letter, t = "H", term{hosts: values}
		case "pathprefix":
			letter, t = "P", term{paths: values}
		case "clientip":
			letter, t = "C", term{callers: values}
		}
		p.matchers = append(p.matchers, t)
		return letter
	})
	p.shape = strings.Join(strings.Fields(shape), "")
	p.failed = strings.Count(p.shape, "(") > termsMax
	return p
}

func (p *ruleParser) take(token string) (found bool) {
	p.shape, found = strings.CutPrefix(p.shape, token)
	return found && !p.failed
}

func (p *ruleParser) alternatives() []term {
	terms := p.conjunction()
	for p.take("||") {
		for _, t := range p.conjunction() {
			if i := slices.IndexFunc(terms, t.differsOnlyInCallers); i >= 0 {
				terms[i].callers = slices.Concat(terms[i].callers, t.callers)
			} else {
				terms = append(terms, t)
			}
		}
		p.failed = p.failed || len(terms) > termsMax
	}
	return terms
}

func (t term) differsOnlyInCallers(other term) bool {
	same := slices.Equal(t.hosts, other.hosts) && slices.Equal(t.paths, other.paths) && t.exact == other.exact
	return same && t.callers != nil && other.callers != nil
}

func (p *ruleParser) conjunction() []term {
	terms := p.operand()
	for p.take("&&") {
		left, right := terms, p.operand()
		if terms = nil; len(left)*len(right) > termsMax {
			p.failed = true
			break
		}
		for _, a := range left {
			for _, b := range right {
				terms = append(terms, term{p.either(a.hosts, b.hosts), p.either(a.paths, b.paths), p.either(a.callers, b.callers), a.exact || b.exact})
			}
		}
	}
	return terms
}

// either fails for two conditions of one kind.
func (p *ruleParser) either(a, b []string) []string {
	if a == nil {
		return b
	}
	p.failed = p.failed || b != nil
	return a
}

func (p *ruleParser) operand() (terms []term) {
	switch {
	case p.take("("):
		terms = p.alternatives()
		p.failed = !p.take(")")
	case len(p.matchers) > 0 && strings.IndexAny(p.shape, "HPEC") == 0:
		terms, p.matchers, p.shape = []term{p.matchers[0]}, p.matchers[1:], p.shape[1:]
	default:
		p.failed = true
	}
	return terms
}

// matching returns the wish for each host and path of a rule.
func matching(w Wish, rule string) (wishes []Wish) {
	p := newRuleParser(rule)
	shape, hosts := p.shape, []string(nil)
	for _, m := range p.matchers {
		hosts = append(hosts, m.hosts...)
	}
	terms := p.alternatives()
	if p.failed || p.shape != "" || slices.ContainsFunc(terms, func(t term) bool { return len(t.hosts) == 0 }) {
		w = w.blocked(w.Key, "only rules of Host(), with PathPrefix() and ClientIP(), are understood")
		if len(hosts) == 0 || strings.Contains(strings.ToLower(rule), "regexp") || strings.ContainsAny(shape, "|!"+disputed) {
			wishes = append(wishes, w) // it may match any host
		}
		return append(wishes, w.each(hosts, nil)...)
	}
	for _, t := range terms {
		wishes = append(wishes, t.wishes(w)...)
	}
	return wishes
}

func (t term) wishes(w Wish) []Wish {
	if t.callers != nil {
		w = w.allowing(w.Key, t.callers)
	}
	if t.paths != nil && len(t.paths) == 0 {
		w = w.blocked(w.Key, "its path is empty")
	}
	if t.exact {
		w.exception = w.Obstacle == "" && w.Options.IsZero()
		w = w.blockedUntil(w.Key, "a route covers all paths below its own, and Path() does not", "if those may be served alike, write PathPrefix()")
	}
	return w.each(t.hosts, t.paths)
}
