package convert

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/cmd/internal/compose"
)

// report collects what the user must be told.
type report struct{ warnings, errors findings }

// finding is one message, for the same key of several services.
type finding struct {
	place compose.Place
	text  string
	also  []string
}

type findings []finding

func (r *report) fail(at compose.Place, what, fix string) { r.errors.add(at, what+"; "+fix) }

func (r *report) warn(at compose.Place, what, fix string) { r.warnings.add(at, what+"; "+fix) }

func (r *report) noEffect(at compose.Place, why string) {
	r.warnings.add(at, strings.TrimSuffix("it has no effect; "+why, "; "))
}

func (all *findings) add(at compose.Place, text string) {
	service, key := cutService(at.Key)
	i := slices.IndexFunc(*all, func(f finding) bool {
		_, other := cutService(f.place.Key)
		return f.text == text && other == key
	})
	if i < 0 {
		*all = append(*all, finding{place: at, text: text})
	} else if f := &(*all)[i]; f.place.Key != at.Key && !slices.Contains(f.also, service) {
		f.also = append(f.also, service)
	}
}

// cutService takes services.web.ports apart. Other keys have no service.
func cutService(key string) (service, rest string) {
	if short, ok := strings.CutPrefix(key, "services."); ok {
		service, rest, _ = strings.Cut(short, ".")
		return service, "." + rest
	}
	return "", key
}

func (all findings) lines(hide func(string) string) (lines []string) {
	for _, f := range all {
		if len(f.also) > 0 {
			f.place.Key += " (also in " + strings.Join(f.also, ", ") + ")"
		}
		lines = append(lines, fmt.Sprintf("%s: %s", f.place, hide(f.text)))
	}
	return lines
}

// otherKeys returns the keys that are set in one of compose-go's structures, except the known ones.
func otherKeys[T any](of T, known string) []string {
	return slices.DeleteFunc(setKeys(reflect.Indirect(reflect.ValueOf(of))), func(key string) bool { return slices.Contains(strings.Fields(known), key) })
}

func setKeys(v reflect.Value) (keys []string) {
	if !v.IsValid() {
		return nil
	}
	for field, value := range v.Fields() {
		switch key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); {
		case field.Anonymous:
			keys = append(keys, setKeys(value)...)
		case value.IsZero(), key == "", key == "-", key[0] == '#':
		case (value.Kind() == reflect.Map || value.Kind() == reflect.Slice) && value.Len() == 0:
		default:
			keys = append(keys, key)
		}
	}
	return keys
}
