package envfile

import "strings"

// Systemd reads the format of EnvironmentFile= in [Service], see systemd.exec(5): lines of
// NAME=VALUE, in which quoted parts may span lines and a backslash takes the next character
// literally. Lines without = are skipped.
func Systemd(text string) (env []string) {
	scanSystemd(text, func(v variable) {
		if v.assigned {
			env = append(env, v.name+"="+v.value)
		}
	})
	return env
}

// variable is a line of systemd's format that is no comment.
type variable struct {
	line        int
	name, value string
	assigned    bool // there is an =
	unclosed    bool // a quote in the value is never closed
	commented   bool // the value has what looks like a comment, outside quotes
}

func scanSystemd(text string, visit func(variable)) {
	for n := 1; text != ""; {
		rest := strings.TrimLeft(text, " \t")
		end := strings.IndexAny(rest, "\r\n")
		if end < 0 {
			end = len(rest)
		}
		name, _, assigned := strings.Cut(rest[:end], "=")
		v := variable{line: n, name: strings.TrimSpace(name), assigned: assigned}
		switch {
		case end == 0 || rest[0] == '#' || rest[0] == ';':
			rest = rest[end:]
		case assigned:
			rest = v.readValue(rest[len(name)+1:])
			visit(v)
		default:
			rest = rest[end:]
			visit(v)
		}
		if strings.HasPrefix(rest, "\r\n") {
			rest = rest[2:]
		} else if rest != "" {
			rest = rest[1:]
		}
		read := text[:len(text)-len(rest)]
		n += strings.Count(read, "\n") + strings.Count(read, "\r") - strings.Count(read, "\r\n")
		text = rest
	}
}

// readValue reads the value and returns the text from its line end on. Quotes count only where
// no bare word has begun.
func (v *variable) readValue(text string) (rest string) {
	var b strings.Builder
	kept := 0 // up to here blanks at the end are the value's own
	quote, bare := byte(0), false
	for i := 0; i < len(text); i++ {
		c := text[i]
		blank := c == ' ' || c == '\t'
		v.commented = v.commented || quote == 0 && strings.HasPrefix(text[i:], " # ")
		switch {
		case c == '\\' && quote != '\'' && i+1 < len(text):
			i++
			if quote == '"' && !strings.ContainsRune("\"\\`$\n", rune(text[i])) {
				b.WriteByte(c)
			}
			if text[i] != '\n' && (text[i] != '\r' || quote != 0) {
				b.WriteByte(text[i])
			}
			bare, kept = quote == 0, b.Len()
		case quote != 0 && c == quote:
			quote, kept = 0, b.Len()
		case quote != 0:
			b.WriteByte(c)
		case c == '\n' || c == '\r':
			v.value = b.String()[:kept]
			return text[i:]
		case !bare && (c == '"' || c == '\''):
			quote = c
		case !bare && blank:
		default:
			b.WriteByte(c)
			bare = true
			if !blank {
				kept = b.Len()
			}
		}
	}
	v.value, v.unclosed = b.String()[:kept], quote != 0
	return ""
}
