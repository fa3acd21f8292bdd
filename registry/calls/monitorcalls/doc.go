// Package monitorcalls declares the API calls about monitoring: acknowledged problems, copies of
// journals, the usage history, and receivers of notifications.
//
// Each subject has a file. The handlers are below registry/server.
package monitorcalls
