package unit

import (
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/clusterd/clusterd/unit/lib/textcheck"
)

// Name is a unit's full name, such as web@1.service. Make one with ParseName.
type Name string

// NameMax is how many bytes a unit's name may have. systemd takes 255, but then
// no drop-in fits next to the file, nor anything else that is named after the unit.
const NameMax = 240

// types are the kinds of unit that a file can describe.
var types = []string{"service", "socket", "timer", "path", "mount", "automount", "swap", "target", "slice"}

// templated are the types that systemd has templates and instances of. The
// others are named after what they are about.
var templated = []string{"service", "socket", "timer", "path", "target"}

// fileless are the kinds of unit that systemd makes itself and no file describes.
var fileless = []string{"device", "scope", "snapshot", "busname"}

// ParseName checks s by systemd's rules for unit names and returns it in full:
// without the suffix of a unit type, it is a service's.
func ParseName(s string) (Name, error) {
	if s == "" {
		return "", fmt.Errorf("unit name: it is empty; give one such as web.service")
	}
	full := s
	if suffix := s[strings.LastIndexByte(s, '.')+1:]; len(suffix) == len(s) || !slices.Contains(types, suffix) {
		if len(suffix) < len(s) && slices.Contains(fileless, suffix) {
			return "", fmt.Errorf("unit name %s: systemd makes .%s units itself, none has a file; use one of .%s", quoteShort(s), suffix, strings.Join(types, ", ."))
		}
		full = s + ".service"
	}
	if len(full) > NameMax {
		return "", fmt.Errorf("unit name %s: it has %d bytes; use at most %d", quoteShort(s), len(full), NameMax)
	}
	for i := 0; i < len(full); i++ {
		if !nameByte(full[i]) {
			return "", fmt.Errorf("unit name %s: %s", quoteShort(s), badBegin(full[i:]))
		}
	}
	switch {
	case full[0] == '@':
		return "", fmt.Errorf("unit name %s: there is nothing before the @; use the form template@instance.service", quoteShort(s))
	case full[0] == '.':
		return "", fmt.Errorf("unit name %s: it begins with a dot; put a name before it, such as web.service", quoteShort(s))
	}
	if err := Name(full).checkType(); err != nil {
		return "", err
	}
	return Name(full), nil
}

// checkType checks the rules that apply only to the names of some types.
func (n Name) checkType() error {
	typ, stem := n.Type(), n.stem()
	switch {
	case strings.Contains(stem, "@") && !slices.Contains(templated, typ):
		return fmt.Errorf("unit name %s: systemd has no templates of type .%s; take the @ out, or write it as \\x40", quoteShort(string(n)), typ)
	case typ == "slice" && stem != "-" && (stem[0] == '-' || stem[len(stem)-1] == '-' || strings.Contains(stem, "--")):
		return fmt.Errorf("unit name %s: the dashes in a slice's name separate its parent slices; write it as parent-child.slice", quoteShort(string(n)))
	}
	return nil
}

// nameByte says whether systemd allows c in a unit's name.
func nameByte(c byte) bool { return plainByte(c) || strings.IndexByte(`:-_.\@`, c) >= 0 }

// badBegin says what is wrong with the first character of rest.
func badBegin(rest string) string {
	c, _ := utf8.DecodeRuneInString(rest)
	if c == '/' {
		return "it contains a /; a name is not a path, systemd-escape(1) turns one into a name"
	}
	return fmt.Sprintf(`it contains %q; use letters, digits and :-_.\@ only, systemd-escape(1) turns other text into a name`, c)
}

// quoteShort quotes s for an error where it could be mistaken, and shortens it.
func quoteShort(s string) string {
	return textcheck.Clip(s, slices.ContainsFunc([]byte(s), func(c byte) bool { return !nameByte(c) }))
}

// String returns the full name.
func (n Name) String() string { return string(n) }

// Type is the suffix without its dot: service, socket, ...
func (n Name) Type() string {
	return string(n[strings.LastIndexByte(string(n), '.')+1:])
}

// stem is the name without its suffix, systemd's %N.
func (n Name) stem() string {
	stem, _, _ := strings.CutLast(string(n), ".")
	return stem
}

// Prefix is the part before the @, or before the suffix when there is none;
// systemd's %p.
func (n Name) Prefix() string {
	prefix, _, _ := strings.Cut(n.stem(), "@")
	return prefix
}

// Instance is the part between the @ and the suffix, systemd's %i. It is false
// for a template and for a name without an @.
func (n Name) Instance() (string, bool) {
	_, instance, _ := strings.Cut(n.stem(), "@")
	return instance, instance != ""
}

// IsTemplate says whether n names a template, such as web@.service.
func (n Name) IsTemplate() bool {
	prefix, instance, at := strings.Cut(n.stem(), "@")
	return at && instance == "" && prefix != ""
}

// Template is the name of the template that n is an instance of; false when n
// is not an instance.
func (n Name) Template() (Name, bool) {
	stem := n.stem()
	at := strings.IndexByte(stem, '@')
	if at < 0 || at == len(stem)-1 {
		return "", false
	}
	return n[:at+1] + n[len(stem):], true
}

// HasTemplate reports whether Template would return template. It allocates nothing.
func (n Name) HasTemplate(template Name) bool {
	stem := n.stem()
	at := strings.IndexByte(stem, '@') + 1
	return at > 0 && at < len(stem) && len(template) >= at && template[:at] == n[:at] && template[at:] == n[len(stem):]
}

// InstanceOf returns the name of this template's instance i, unchecked.
func (n Name) InstanceOf(i string) Name {
	return Name(n.Prefix() + "@" + i + "." + n.Type())
}
