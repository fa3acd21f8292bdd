package declarations

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/clusterd/clusterd/registry"
	"github.com/clusterd/clusterd/registry/api"
	"github.com/clusterd/clusterd/registry/calls/control"
	"github.com/clusterd/clusterd/registry/ingress/declare"
	"github.com/clusterd/clusterd/registry/server/handler"
	"github.com/clusterd/clusterd/registry/status"
)

type handlers struct {
	*control.Env
	writer *control.Writer
}

// Routes returns the calls about declarations.
func Routes(e *control.Env, w *control.Writer) []handler.Route {
	h := handlers{e, w}
	return []handler.Route{handler.JSON(declare.ListCall, h.list), handler.JSON(declare.ChangeCall, h.change)}
}

// read fails for a damaged record: without its declaration, an entry point would lose its access rule.
func read(view registry.View) (*registry.Declarations, error) {
	rec, found := view.Get(registry.DeclarationsKey)
	if !found {
		return &registry.Declarations{}, nil
	}
	return registry.Decode[registry.Declarations](rec)
}

func (h handlers) list(r *handler.Request, _ api.None) (*declare.List, error) {
	p, err := h.Fresh(r.Context())
	if err != nil {
		return nil, err
	}
	record, err := read(p.View)
	if err != nil {
		return nil, err
	}
	list := &declare.List{Declarations: []declare.Declaration{}}
	for _, subject := range slices.Sorted(maps.Keys(record.Meanings)) {
		kind, name, _ := strings.Cut(subject, " ")
		list.Declarations = append(list.Declarations, declare.Declaration{Kind: declare.Kind(kind), Name: name, Meaning: record.Meanings[subject]})
	}
	return list, nil
}

func (h handlers) change(r *handler.Request, d declare.Declaration) (*declare.Declaration, error) {
	d, err := d.Canonical()
	if err != nil {
		return nil, api.BadRequest("%v", err)
	}
	previous := d
	_, err = h.writer.Update(r.Context(), func(p *status.Snapshot) ([]registry.Precondition, []registry.Op, error) {
		record, err := read(p.View)
		if err != nil {
			return nil, nil, err
		}
		previous.Meaning = record.Meanings[d.Subject()]
		value, err := encodeWith(record, d)
		return []registry.Precondition{p.View.Unchanged(registry.DeclarationsKey)}, []registry.Op{{Key: registry.DeclarationsKey, Value: value}}, err
	})
	if err != nil {
		return nil, err
	}
	r.Audit.Add("declaration", d.Subject(), "meaning", cmp.Or(d.Meaning, "none"), "before", cmp.Or(previous.Meaning, "none"))
	return &previous, nil
}

func encodeWith(record *registry.Declarations, d declare.Declaration) ([]byte, error) {
	if d.Meaning == "" {
		delete(record.Meanings, d.Subject())
		return registry.Encode(record), nil
	}
	if record.Meanings == nil {
		record.Meanings = map[string]string{}
	}
	record.Meanings[d.Subject()] = d.Meaning
	value := registry.Encode(record)
	if len(value) > declare.BytesMax {
		return nil, api.BadRequest("the declarations would have %d bytes, and may have %d; remove some with clusterctl ingress undeclare", len(value), declare.BytesMax)
	}
	return value, nil
}
