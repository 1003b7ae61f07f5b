/* LeakSanitizer's interface for clang-tidy, whose pinned build has no sanitizer headers. */
#ifndef SLUICE_LINT_LSAN_INTERFACE_H
#define SLUICE_LINT_LSAN_INTERFACE_H

void __lsan_disable(void);
void __lsan_enable(void);

#endif
