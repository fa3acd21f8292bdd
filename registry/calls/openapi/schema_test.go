package openapi

import (
	"encoding/json"
	"reflect"
	"testing"
	"time"
)

type inner struct {
	Left *inner `json:"left,omitempty"` // it contains itself
}

type embedded struct {
	Known bool `json:"known"`
}

type outer struct {
	embedded
	Name   string            `json:"name"`
	At     time.Time         `json:"at,omitzero"`
	For    time.Duration     `json:"for,omitempty"`
	Text   []byte            `json:"text,omitempty"`
	Labels map[string]string `json:"labels,omitempty"`
	Inner  []inner           `json:"inner"`
	Any    any               `json:"any,omitempty"`
	Hidden string            `json:"-"`
	hidden string
	Plain  uint16
}

func TestSchemaIsTheJSONForm(t *testing.T) {
	known := schemas{}
	if ref := known.of(reflect.TypeFor[outer]()); ref["$ref"] != "#/components/schemas/openapi.outer" {
		t.Errorf("a struct is %v", ref)
	}
	got, err := json.Marshal(known)
	if err != nil {
		t.Fatal(err)
	}
	want := `{"openapi.inner":{"properties":{"left":{"$ref":"#/components/schemas/openapi.inner"}},"type":"object"},` +
		`"openapi.outer":{"properties":{"Plain":{"minimum":0,"type":"integer"},"any":{},"at":{"format":"date-time","type":"string"},` +
		`"for":{"description":"nanoseconds","format":"int64","type":"integer"},` +
		`"inner":{"items":{"$ref":"#/components/schemas/openapi.inner"},"nullable":true,"type":"array"},"known":{"type":"boolean"},` +
		`"labels":{"additionalProperties":{"type":"string"},"nullable":true,"type":"object"},"name":{"type":"string"},` +
		`"text":{"format":"byte","nullable":true,"type":"string"}},"required":["known","name","inner","Plain"],"type":"object"}}`
	if string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	_ = outer{}.hidden
}
