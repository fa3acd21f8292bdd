package container

import "errors"

// Assignment is a line of a unit file.
type Assignment struct{ Section, Key, Value string }

// Assignments returns the lines that do what flags of docker run ask for, for a caller that writes
// a unit piece by piece. Each flag is one word, such as --env=A=b. The notes say what was left out.
func Assignments(flags ...string) (all []Assignment, notes []string, err error) {
	c := &converter{tool: "docker"}
	c.parse(flags)
	c.delegateToSystemd().Finish()
	for _, s := range c.settings {
		all = append(all, Assignment{s.section, s.key, s.value})
	}
	for _, n := range c.notes {
		notes = append(notes, n.advice)
	}
	return all, notes, errors.Join(c.errs...)
}

// Literal writes a text so that systemd finds no specifier or variable in it.
func Literal(text string) string { return literal(text) }

// Quote writes words as those of a command line. Specifiers and variables keep their meaning.
func Quote(words ...string) string { return quoteAll(words) }
