package dockerview

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/clusterd/clusterd/agent/image"
	"github.com/clusterd/clusterd/agent/image/archive"
)

// Filter selects images.
type Filter func(*image.Image) bool

// SyntaxError is a filter or a template that is written wrongly.
type SyntaxError struct{ error }

func (e SyntaxError) Unwrap() error { return e.error }

// ParseFilter reads docker's filters. Among filters of one kind, any may match; different kinds must all match.
func ParseFilter(store *image.Store, filters []string) (Filter, error) {
	kinds := map[string][]Filter{}
	for _, f := range filters {
		key, value, ok := strings.Cut(f, "=")
		if !ok {
			return nil, SyntaxError{fmt.Errorf("--filter=%s: write NAME=VALUE", f)}
		}
		var fits Filter
		switch key {
		case "dangling":
			want := value == "true" || value == "1"
			fits = func(img *image.Image) bool { return (refOf(img).FamiliarName() == archive.Untagged) == want }
		case "reference":
			if _, err := path.Match(value, ""); err != nil {
				return nil, SyntaxError{fmt.Errorf("--filter=%s: %w", f, err)}
			}
			fits = func(img *image.Image) bool { return fitsReference(value, refOf(img)) }
		case "label":
			name, _, _ := strings.Cut(value, "=")
			key += name // several labels must all fit
			fits = func(img *image.Image) bool { return hasLabel(img, value) }
		case "before", "since":
			other, err := store.Find(value)
			if err != nil {
				return nil, err
			}
			fits = func(img *image.Image) bool {
				return key == "before" && img.Created.Before(other.Created) || key == "since" && img.Created.After(other.Created)
			}
		case "until":
			until, err := image.ParseUntil(value, time.Now())
			if err != nil {
				return nil, SyntaxError{fmt.Errorf("--filter=%s: %w", f, err)}
			}
			fits = func(img *image.Image) bool { return img.Created.Before(until) }
		default:
			return nil, SyntaxError{fmt.Errorf("--filter=%s: the filters are dangling, reference, label, before, since and until", f)}
		}
		kinds[key] = append(kinds[key], fits)
	}
	return func(img *image.Image) bool {
		for _, alternatives := range kinds {
			if !slices.ContainsFunc(alternatives, func(fits Filter) bool { return fits(img) }) {
				return false
			}
		}
		return true
	}, nil
}

// fitsReference compares as docker does: with the familiar name, with and
// without its tag, and with the whole one.
func fitsReference(pattern string, ref image.Reference) bool {
	if exact, err := image.ParseReference(pattern); err == nil && exact == ref {
		return true
	}
	whole := ref.Registry + "/" + ref.Repository
	for _, name := range []string{ref.FamiliarName(), ref.Familiar(), whole, ref.String()} {
		if ok, _ := path.Match(pattern, name); ok {
			return true
		}
	}
	return false
}

// Collection turns the flags of prune into what is to be removed. Untagged images
// from archives are always removed.
func Collection(all bool, filters []string, keep string) (o image.Collection, err error) {
	o.All = true
	var labels, without []string
	for _, f := range filters {
		key, value, _ := strings.Cut(f, "=")
		switch {
		case key == "until":
			if o.Before, err = image.ParseUntil(value, time.Now()); err != nil {
				return o, err
			}
		case key == "label":
			labels = append(labels, value)
		case key == "label!":
			without = append(without, value)
		case key == "dangling" && (value == "true" || value == "false"):
			all = all || value == "false"
		default:
			return o, fmt.Errorf("--filter=%s: the filters are until=, label= and label!=", f)
		}
	}
	if keep != "" {
		if o.KeepMax, err = image.ParseSize(keep); err != nil {
			return o, fmt.Errorf("--keep-storage=%s: %w", keep, err)
		}
		all, o.KeepMax = true, max(o.KeepMax, 1)
	}
	o.Accept = func(img *image.Image, _ time.Time) bool {
		has := func(label string) bool { return hasLabel(img, label) }
		return (all || refOf(img).FamiliarName() == archive.Untagged) && !slices.ContainsFunc(without, has) &&
			!slices.ContainsFunc(labels, func(l string) bool { return !has(l) })
	}
	return o, nil
}

// hasLabel reports whether an image has a label, written as NAME or NAME=VALUE.
func hasLabel(img *image.Image, label string) bool {
	name, want, hasValue := strings.Cut(label, "=")
	got, ok := img.Config.Labels[name]
	return ok && (!hasValue || got == want)
}
