package api

import (
	"net/http"
	"reflect"
)

// endpoint is the handler of a route together with the types that it reads and writes. docs/schemas/openapi.json is
// generated from the endpoints and from the doc comments of their handlers and types.
type endpoint struct {
	serve    func(*Server, http.ResponseWriter, *http.Request)
	handler  any          // The method whose doc comment describes the endpoint. If nil, that of request is used.
	request  reflect.Type // The JSON body of the request, or nil if there is none.
	response reflect.Type // The JSON body of a response with status 200.
}

// jsonHandler returns the endpoint for a method that returns a value or an error. A nil slice is sent as [].
func jsonHandler[T any](handler func(*Server, *http.Request) (T, error)) endpoint {
	serve := func(s *Server, w http.ResponseWriter, r *http.Request) {
		v, err := handler(s, r)
		if list := reflect.ValueOf(&v).Elem(); list.Kind() == reflect.Slice && list.IsNil() {
			list.Set(reflect.MakeSlice(list.Type(), 0, 0))
		}
		Respond(w, v, err)
	}
	return endpoint{serve: serve, handler: handler, response: reflect.TypeFor[T]()}
}

// rawHandler returns the endpoint for a method that writes its own response, which is normally a T in JSON.
func rawHandler[T any](handler func(*Server, http.ResponseWriter, *http.Request)) endpoint {
	return endpoint{serve: handler, handler: handler, response: reflect.TypeFor[T]()}
}

// withBody declares that the handler reads a request body of type R.
func withBody[R any](e endpoint) endpoint {
	e.request = reflect.TypeFor[R]()
	return e
}
