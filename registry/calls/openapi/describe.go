package openapi

import (
	"cmp"
	"encoding/json"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/clusterd/clusterd/unit/lib/lazy"
)

// Call is one call of an API.
type Call struct {
	Method string
	Path   string // with {parameters}
	About  string // in a few words
	// Query are the parameters after the question mark; one that ends in "..." may be
	// repeated.
	Query []string
	Takes any // a value of the type that its body has, as JSON; nil: it needs none
	Gives any // the same for its answer; nil: it has no body, or isn't JSON
	// Type is the content type of an answer that isn't a JSON value: a text, or JSON
	// values that come line by line, each as Gives says.
	Type string
	// Statuses are those of a good answer; none: 200, or 204 where there is nothing to say.
	Statuses []int
}

// API is what is described.
type API struct {
	Title, Version, About string
	Error                 any // a value of the type of what every failed call answers
	Calls                 []Call
}

var parameter = lazy.Regexp(`\{([^}]+)\}`)

// Document is the description, as JSON.
func (a API) Document() []byte {
	known, paths := schemas{}, map[string]object{}
	failed := object{"description": "why it failed", "content": content("application/json", known.of(reflect.TypeOf(a.Error)))}
	for _, call := range a.Calls {
		if paths[call.Path] == nil {
			paths[call.Path] = object{}
		}
		paths[call.Path][strings.ToLower(call.Method)] = call.operation(known)
	}
	text, err := json.MarshalIndent(object{
		"openapi":    "3.0.3",
		"info":       object{"title": a.Title, "version": a.Version, "description": a.About},
		"paths":      paths,
		"components": object{"schemas": known, "responses": object{"Failed": failed}},
	}, "", " ")
	if err != nil {
		panic(err) // it is made of plain values only
	}
	return text
}

func (c Call) operation(known schemas) object {
	good, statuses := object{"description": "done"}, []int{http.StatusOK}
	switch {
	case c.Gives != nil:
		good["content"] = content(cmp.Or(c.Type, "application/json"), known.of(reflect.TypeOf(c.Gives)))
	case c.Type != "":
		good["content"] = content(c.Type, object{"type": "string"})
	default:
		statuses = []int{http.StatusNoContent}
	}
	if c.Statuses != nil {
		statuses = c.Statuses
	}
	responses := object{"default": object{"$ref": "#/components/responses/Failed"}}
	for _, status := range statuses {
		responses[strconv.Itoa(status)] = good
	}
	operation := object{"operationId": c.id(), "summary": c.About, "responses": responses}
	if c.Takes != nil {
		operation["requestBody"] = object{"required": true, "content": content("application/json", known.of(reflect.TypeOf(c.Takes)))}
	}
	var parameters []object
	for _, name := range parameter().FindAllStringSubmatch(c.Path, -1) {
		parameters = append(parameters, object{"name": name[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	for _, name := range c.Query {
		schema := object{"type": "string"}
		name, several := strings.CutSuffix(name, "...")
		if several {
			schema = object{"type": "array", "items": schema}
		}
		parameters = append(parameters, object{"name": name, "in": "query", "schema": schema})
	}
	if parameters != nil {
		operation["parameters"] = parameters
	}
	return operation
}

// id names the call for programs that make a client: get_units_unit.
func (c Call) id() string {
	words := strings.FieldsFunc(c.Path, func(r rune) bool { return strings.ContainsRune("/{}-.", r) })
	return strings.ToLower(c.Method) + "_" + strings.Join(words, "_")
}

func content(kind string, schema object) object { return object{kind: object{"schema": schema}} }
