package openapi

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"strings"
	"time"
)

// object is a JSON object; its keys are written in order.
type object = map[string]any

// schemas are those of the structs that were met, by the name of their type.
type schemas map[string]object

// of is the schema of a type as encoding/json writes it. That of a struct is a reference.
func (known schemas) of(t reflect.Type) object {
	switch t {
	case reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case reflect.TypeFor[time.Duration]():
		return object{"type": "integer", "format": "int64", "description": "nanoseconds"}
	case reflect.TypeFor[json.RawMessage]():
		return object{}
	case reflect.TypeFor[netip.Addr](), reflect.TypeFor[netip.AddrPort](), reflect.TypeFor[netip.Prefix]():
		return object{"type": "string"}
	}
	switch t.Kind() {
	case reflect.String:
		return object{"type": "string"}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Float32, reflect.Float64:
		return object{"type": "number"}
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer", "minimum": 0}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return object{"type": "integer"}
	case reflect.Interface:
		return object{}
	case reflect.Pointer:
		return known.of(t.Elem())
	case reflect.Map:
		return object{"type": "object", "nullable": true, "additionalProperties": known.of(t.Elem())}
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return object{"type": "string", "format": "byte", "nullable": true}
		}
		return object{"type": "array", "nullable": true, "items": known.of(t.Elem())}
	case reflect.Struct:
		name := t.String() // with its package's name
		if _, met := known[name]; !met {
			known[name] = nil // it may contain itself
			known[name] = known.ofStruct(t)
		}
		return object{"$ref": "#/components/schemas/" + name}
	}
	panic("openapi: " + t.String() + " has no form in JSON")
}

func (known schemas) ofStruct(t reflect.Type) object {
	properties, required := object{}, []string{}
	known.addFields(t, properties, &required)
	schema := object{"type": "object", "properties": properties}
	if len(required) > 0 {
		schema["required"] = required
	}
	return schema
}

// addFields adds those of t, and of structs that are embedded in it.
func (known schemas) addFields(t reflect.Type, properties object, required *[]string) {
	for i := range t.NumField() {
		field := t.Field(i)
		name, options, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case field.Anonymous && name == "":
			known.addFields(field.Type, properties, required)
			continue
		case !field.IsExported() || name == "-":
			continue
		case name == "":
			name = field.Name
		}
		properties[name] = known.of(field.Type)
		if !strings.Contains(options, "omit") {
			*required = append(*required, name)
		}
	}
}
