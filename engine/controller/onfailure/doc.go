// Package onfailure is the controller for units that others name in OnFailure= or OnSuccess=. It also
// submits the instances of templates that other units need.
package onfailure
