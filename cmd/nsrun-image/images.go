package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/clusterd/clusterd/agent/image/dockerview"
)

type imagesOptions struct {
	quiet, digests, whole bool
	format                string
	filters               list
}

// images lists the images that are here.
func (t *tool) images(_ context.Context, args []string) error {
	flags := t.flags("images")
	o := imagesOptions{}
	both(flags, "all", "a", "") // there are no images within images
	quiet := both(flags, "quiet", "q", "print ids only")
	flags.BoolVar(&o.digests, "digests", false, "print digests, too")
	flags.BoolVar(&o.whole, "no-trunc", false, "print whole ids")
	flags.StringVar(&o.format, "format", "", "`FORM` of a line: json, table, a template, or table and a template")
	flags.Var(&o.filters, "filter", "only images that match `NAME=VALUE`; may be given several times")
	flags.Var(&o.filters, "f", "only images that match `NAME=VALUE`; may be given several times")
	names, err := t.parse(flags, args)
	o.quiet = *quiet
	if err == nil && len(names) > 1 {
		err = tooMany("images", names[1:])
	}
	if err != nil {
		return err
	}
	if len(names) == 1 {
		o.filters = append(o.filters, "reference="+names[0])
	}
	store, err := t.store()
	if err != nil {
		return err
	}
	accept, err := dockerview.ParseFilter(store, o.filters)
	if err != nil {
		return fmt.Errorf("images: %w", err)
	}
	rows, broken := dockerview.List(store, accept, o.whole)
	return errors.Join(broken, printRows(t.stdout, rows, o))
}

func printRows(out io.Writer, rows []dockerview.Row, o imagesOptions) error {
	format := o.format
	switch {
	case o.quiet:
		format = "{{.ID}}"
	case format == "" && o.digests:
		format = "table {{.Repository}}\t{{.Tag}}\t{{.Digest}}\t{{.ID}}\t{{.CreatedSince}}\t{{.Size}}"
	case format == "" || format == "table":
		format = "table {{.Repository}}\t{{.Tag}}\t{{.ID}}\t{{.CreatedSince}}\t{{.Size}}"
	}
	if o.quiet {
		seen := map[string]bool{}
		rows = slices.DeleteFunc(rows, func(r dockerview.Row) bool { again := seen[r.ID]; seen[r.ID] = true; return again })
	}
	return dockerview.Print(out, format, rows, dockerview.Row{
		ID: "IMAGE ID", Repository: "REPOSITORY", Tag: "TAG", Digest: "DIGEST", CreatedSince: "CREATED",
		CreatedAt: "CREATED AT", Size: "SIZE", Containers: "CONTAINERS", SharedSize: "SHARED SIZE", UniqueSize: "UNIQUE SIZE",
	})
}
