package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/clusterd/clusterd/agent/image/dockerview"
)

// inspect prints all that is known of images, as docker does.
func (t *tool) inspect(_ context.Context, args []string) error {
	flags := t.flags("inspect")
	format := word(flags, "format", "f", "print by `TEMPLATE`, or json: all on one line")
	kind := flags.String("type", "image", "")
	flags.Bool("s", false, "")
	names, err := t.parseNames(flags, args, 1, 0)
	if err != nil {
		return err
	}
	if *kind != "image" {
		return usageError{fmt.Errorf("inspect: --type=%s: there are only images here", *kind)}
	}
	store, err := t.store()
	if err != nil {
		return err
	}
	var failed []error
	found := []any{}
	for _, name := range names {
		img, err := store.Find(name)
		if err == nil {
			var one *dockerview.Details
			if one, err = dockerview.Inspect(store, img); err == nil {
				found = append(found, one)
			}
		}
		failed = append(failed, err)
	}
	if *format == "" || *format == "json" {
		enc := json.NewEncoder(t.stdout)
		enc.SetEscapeHTML(false)
		if *format == "" {
			enc.SetIndent("", "    ")
		}
		return errors.Join(append(failed, enc.Encode(found))...)
	}
	for i := range found { // templates look into what they print, under its printed names
		data, err := json.Marshal(found[i])
		var printed any
		if err == nil {
			err = json.Unmarshal(data, &printed)
		}
		found[i] = printed
		failed = append(failed, err)
	}
	return errors.Join(append(failed, dockerview.Print(t.stdout, *format, found, nil))...)
}

// history prints how an image says it was made, the last step first.
func (t *tool) history(_ context.Context, args []string) error {
	flags := t.flags("history")
	quiet := both(flags, "quiet", "q", "print ids only")
	whole := flags.Bool("no-trunc", false, "print whole ids and commands")
	both(flags, "human", "H", "") // as sizes always are
	format := flags.String("format", "table {{.ID}}\t{{.CreatedSince}}\t{{.CreatedBy}}\t{{.Size}}\t{{.Comment}}", "`FORM` of a line: json, or a template of .ID .CreatedSince .CreatedAt .CreatedBy .Size .Comment")
	names, err := t.parseNames(flags, args, 1, 1)
	if err != nil {
		return err
	}
	store, err := t.store()
	if err != nil {
		return err
	}
	img, err := store.Find(names[0])
	if err != nil {
		return err
	}
	steps, err := dockerview.History(store, img, names[0], *whole)
	if err != nil {
		return err
	}
	if *quiet {
		*format = "{{.ID}}"
	}
	return dockerview.Print(t.stdout, *format, steps, dockerview.Step{
		ID: "IMAGE", CreatedSince: "CREATED", CreatedAt: "CREATED AT", CreatedBy: "CREATED BY", Size: "SIZE", Comment: "COMMENT",
	})
}

// format prints each JSON value on standard input with a Go template, as
// docker's --format does. It is here for nsrun, which is too small for that.
func (t *tool) format(_ context.Context, args []string) error {
	flags := t.flags("format")
	if err := flags.Parse(args); err != nil {
		return usageError{err}
	}
	if flags.NArg() != 1 {
		return usageError{errors.New("format: write one template")}
	}
	if err := dockerview.PrintJSON(t.stdout, flags.Arg(0), t.stdin); err != nil {
		return fmt.Errorf("format: %w", err)
	}
	return nil
}
