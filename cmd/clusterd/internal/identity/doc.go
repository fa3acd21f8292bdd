// Package identity says which cluster a machine belongs to, by which address the others know it,
// and with which certificates it proves that.
//
// [Init] and [Join] write the [Identity] and the credentials into the data directory. While
// clusterd runs, a [Store] holds them and [Certificates] renews them.
//
// Certificates are made by package registry/pki; the etcd member is package member's.
//
// A machine's certificate is renewed after two thirds of its life, and when the machine's address changes.
// A certificate is valid from one hour before it was issued. If it is not valid now, a control machine
// issues itself another within 5 s. Another machine whose certificate was issued while a clock was ahead
// gets a new one within a minute of the correction. Nothing renews the certificate of a removed machine,
// or one from before the machine rejoined with a new key.
package identity
