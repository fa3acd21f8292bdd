package unit

import (
	"fmt"
	"strings"
)

// command checks an ExecStart= or a similar setting. Several commands may be in
// one value, with a lone ; between them.
func (c *checker) command(a assignment) {
	words, err := splitWords(a.Text, true)
	if err != nil {
		c.fail(a.Line, fmt.Sprintf("%s=: %v", a.key, err), "else systemd ignores the line")
		return
	}
	c.strangeEscapes(a)
	for len(words) > 0 {
		end := 0
		for end < len(words) && !(words[end].text == ";" && words[end].bare) {
			end++
		}
		if end > 0 {
			c.program(a, words[:end])
		}
		words = words[min(end+1, len(words)):]
	}
}

// program checks the first word of a command: prefixes and the program's path.
func (c *checker) program(a assignment, words []word) {
	path, argv0, shell, bad := cutPrefixes(words[0].text)
	is := func(what, fix string) { c.fail(a.Line, fmt.Sprintf("%s=: %s", a.key, what), fix) }
	switch {
	case bad != "":
		is(bad, "systemd.service(5) has a table of the prefixes")
	case shell && c.Systemd < shellPrefixSince:
		c.tooNew(a, a.key+"=: the prefix |", shellPrefixSince)
	case shell: // finds the program, if there is one
	case path == "":
		is("no program follows "+words[0].text, "write the path of one right after it")
	case argv0 && len(words) < 2:
		is("the prefix @ needs a name after the program", "give its argv[0] as the second word")
	case strings.HasPrefix(path, "%"):
	case strings.ContainsFunc(path, func(c rune) bool { return c < ' ' || c == 0x7f || strings.ContainsRune(`"'\`, c) }):
		is(fmt.Sprintf("%q: a program's path has no quotes, backslashes or control characters", excerpt(path)), "call it by a link that has none")
	case strings.HasPrefix(path, "../") && a.section == "Service":
		is(excerpt(path)+" is not an absolute path",
			"begin it with a /, or put the program next to the unit file: ./NAME travels with a plain service")
	case strings.Contains(path, "/") && path[0] != '/':
		is(excerpt(path)+" is not an absolute path", "begin it with a /, or give the program's name alone")
	case strings.HasSuffix(path, "/"):
		is(excerpt(path)+" is a directory", "write the path of a program")
	case path == "." || path == "..":
		is(excerpt(path)+" is a directory", "write the path of a program")
	case strings.HasPrefix(path, "$"):
		is(excerpt(path)+": the program can't be a variable", "write its path, or have /bin/sh -c run it")
	}
}

// shellPrefixSince is the systemd that brought the prefix | for what a shell is to run.
const shellPrefixSince = 258

// cutPrefixes takes the special characters off a command.
func cutPrefixes(s string) (path string, argv0, shell bool, bad string) {
	seen := ""
	for s != "" {
		switch c := s[0]; {
		case c == '!' && strings.HasSuffix(seen, "!") && strings.Count(seen, "!") == 1:
		case strings.IndexByte("@-:+!|", c) < 0 || strings.IndexByte(seen, c) >= 0:
			return s, argv0, shell, ""
		case c == '+' && strings.Contains(seen, "!") || c == '!' && strings.Contains(seen, "+"):
			return s, argv0, shell, "the prefixes + and ! can't be combined"
		}
		argv0, shell = argv0 || s[0] == '@', shell || s[0] == '|'
		seen += s[:1]
		s = s[1:]
	}
	return "", argv0, shell, ""
}

// strangeEscapes warns of backslashes that begin no escape: systemd keeps them,
// with a warning in its journal.
func (c *checker) strangeEscapes(a assignment) {
	for text := a.Text; ; {
		at := strings.IndexByte(text, '\\')
		if at < 0 {
			return
		}
		text = text[at:]
		_, length := unescapeAt(text)
		if length == 1 {
			c.warn(a.Line, fmt.Sprintf("%s=: %s is not an escape that systemd knows", a.key, excerpt(text[:min(2, len(text))])), `write \\ for a backslash`)
			return
		}
		text = text[length:]
	}
}
