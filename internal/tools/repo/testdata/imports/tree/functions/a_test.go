package functions_test

import _ "github.com/weir-run/weir/internal/tools/e2e/history"
