// Package openapi describes the calls of an HTTP API as OpenAPI 3. What a call takes and
// gives is described by a Go value, whose type's JSON form becomes the schema, so that
// the description can't differ from the code.
package openapi
