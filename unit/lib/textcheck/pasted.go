package textcheck

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// Sign is a character that doesn't belong where it is.
type Sign struct {
	Word string // that it is in
	Name string // with its article: an en dash
	Fix  string
}

// Use is what a text is for.
type Use int

const (
	Prose   Use = iota // it may have any character that people write, as in a variable's value
	Command            // words, some of which are options
	Plain              // names and numbers: none of the signs belongs there
)

// kinds of signs, by what was typed.
const (
	blank = iota + 1
	dash
	quote
	unseen
)

// known says what a sign is; the kind is 0 for all others.
func known(r rune) (kind int, name, fix string) {
	switch r {
	case '\u00a0', '\u2007', '\u202f':
		return blank, "a no-break space", "type a plain space"
	case '\u2010', '\u2011':
		return dash, "a typographic hyphen", "type a plain -"
	case '\u2012', '\u2013':
		return dash, "an en dash", "type a plain -"
	case '\u2212':
		return dash, "a minus sign", "type a plain -"
	case '\u2014':
		return dash, "an em dash", "type plain ones: --"
	case '\u2018', '\u2019':
		return quote, "a curly quote", "type a plain '"
	case '\u201c', '\u201d':
		return quote, "a curly quote", `type a plain "`
	case '\u200b', '\u2060', '\ufeff':
		return unseen, "an invisible character", "type the word again"
	}
	return 0, "", ""
}

// Find returns the first sign of each name that has taken a plain one's place.
func Find(text string, use Use) []Sign {
	if strings.IndexFunc(text, func(r rune) bool { return r >= '\u00a0' }) < 0 {
		return nil
	}
	var found []Sign
	before, within := ' ', rune(0)
	for at, r := range text {
		kind, name, fix := known(r)
		if kind != 0 {
			after, _ := utf8.DecodeRuneInString(text[at+utf8.RuneLen(r):])
			said := slices.ContainsFunc(found, func(s Sign) bool { return s.Name == name })
			if !said && misplaced(kind, before, after, within != 0, use) {
				word, _, _ := strings.Cut(text[strings.LastIndexAny(text[:at], " \t")+1:], " ")
				found = append(found, Sign{word, name, fix})
			}
		}
		switch {
		case r == within && before != '\\':
			within = 0
		case within == 0 && (r == '"' || r == '\''):
			within = r
		}
		before = r
	}
	return found
}

// misplaced judges a sign by its neighbours, and by whether plain quotes are around it.
func misplaced(kind int, before, after rune, quoted bool, use Use) bool {
	switch {
	case kind == unseen || use == Plain:
		return true
	case kind == blank:
		return use == Command || !quoted
	case kind == dash: // an option's, not one between words
		return use == Command && (isWordBoundary(before) || isDash(before)) && !isWordBoundary(after)
	}
	return !quoted && (isWordBoundary(before) || isWordBoundary(after)) // not within a word, as in it's
}

// isWordBoundary says whether a word may begin after r, or end before it. The lack of a character is a boundary, too.
func isWordBoundary(r rune) bool {
	kind, _, _ := known(r)
	return kind == blank || r == utf8.RuneError || strings.ContainsRune(" \t=\"'", r)
}

func isDash(r rune) bool {
	kind, _, _ := known(r)
	return kind == dash || r == '-'
}
