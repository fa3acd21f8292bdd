package visibility

import (
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/clusterd/clusterd/unit"
	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Masked stands for the name of a hidden unit in a text.
const Masked = "another unit"

// unitName matches what may be a unit's name.
var unitName = lazy.Regexp(`[\w:.@\\-]+\.[a-z]+`)

// Mask replaces the names of hidden units and networks in a text.
func (s *Scope) Mask(text string) string {
	if !strings.Contains(text, ".") {
		return text
	}
	return unitName().ReplaceAllStringFunc(text, func(word string) string {
		if s.Hides(unit.Name(word)) {
			return Masked
		}
		if service := unit.Network(word).Service(); service != "" && s.Hides(service) {
			return "another network"
		}
		return word
	})
}

// maskFields masks all strings of a record, so that a new field needs no code here. It reports
// whether any has changed. Maps are left out: they hold images and secrets, and no sentences.
func (s *Scope) maskFields(m protoreflect.Message) (changed bool) {
	mask := func(field protoreflect.FieldDescriptor, v protoreflect.Value, set func(protoreflect.Value)) {
		switch field.Kind() {
		case protoreflect.MessageKind:
			changed = s.maskFields(v.Message()) || changed
		case protoreflect.StringKind:
			if text := s.Mask(v.String()); text != v.String() {
				set(protoreflect.ValueOfString(text))
				changed = true
			}
		}
	}
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.IsList():
			for i := range v.List().Len() {
				mask(field, v.List().Get(i), func(masked protoreflect.Value) { v.List().Set(i, masked) })
			}
		case !field.IsMap():
			mask(field, v, func(masked protoreflect.Value) { m.Set(field, masked) })
		}
		return true
	})
	return changed
}
