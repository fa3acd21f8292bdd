// Protogen writes the Go code for every .proto file below a directory:
//
//	protogen [-check] DIRECTORY
//
// It uses no protoc: go.mod pins both the compiler and protoc-gen-go, so every machine gets the same
// code. With -check it changes nothing, and fails if a file differs, is missing, or has no source.
package main
