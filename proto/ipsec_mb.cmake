# Extracts the AES-GCM routines that gcm_vector.c calls from the static library of Intel's ipsec-mb.
# Sets IPSEC_MB_OBJECT and IPSEC_MB_INCLUDE. Leaves them unset if Sluice must use OpenSSL instead.
#
# The version is pinned, because the routines are not in the library's header. If the system lacks
# it, Debian 13's package is downloaded into the user's cache, which all build directories share.
option(SLUICE_IPSEC_MB "use the faster AES-GCM of ipsec-mb on x86-64 (may download it)"
    ${PROJECT_IS_TOP_LEVEL})
set(version 2.0-1+b1)
set(sha256 aa3e53b66b6471c4821ada3636337d8b7089887ccede5b8d7d91c50c643d031a)
set(library usr/lib/x86_64-linux-gnu/libIPSec_MB.a)
set(header usr/include/intel-ipsec-mb.h)

set(output ${PROJECT_BINARY_DIR}/ipsec-mb)
file(REMOVE ${output}/version) # deploy/archive and deploy/sbom check for it
if(NOT SLUICE_IPSEC_MB OR NOT CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
    return()
endif()

set(root "")
execute_process(COMMAND dpkg-query --show -f "\${Version}" libipsec-mb-dev
    OUTPUT_VARIABLE installed ERROR_QUIET)
if(NOT installed STREQUAL version OR NOT EXISTS /${library})
    set(cache $ENV{HOME}/.cache/sluice)
    if(IS_ABSOLUTE "$ENV{XDG_CACHE_HOME}")
        set(cache $ENV{XDG_CACHE_HOME}/sluice)
    endif()
    execute_process(COMMAND mkdir -p ${cache} ERROR_QUIET)
    execute_process(COMMAND test -O ${cache} -a -w ${cache} RESULT_VARIABLE unusable)
    if(unusable)
        set(cache ${output})
    endif()
    set(root ${cache}/ipsec-mb-${version})
    file(LOCK ${root}.lock GUARD FILE)
    if(NOT EXISTS ${root})
        message(STATUS "Downloading ipsec-mb ${version}")
        execute_process(COMMAND ${PROJECT_SOURCE_DIR}/deploy/fetch binary trixie
            libipsec-mb-dev=${version} ${root} ${sha256})
    endif()
endif()
if(NOT EXISTS ${root}/${library})
    message(WARNING "ipsec-mb ${version} could not be downloaded, so this build encrypts with "
        "OpenSSL, which may be slower. To skip the download, use -DSLUICE_IPSEC_MB=OFF.")
    return()
endif()

set(symbols "")
foreach(bits 128 256)
    list(APPEND symbols aes_keyexp_${bits}_enc_avx2)
    foreach(routine precomp_${bits} init_${bits} enc_${bits}_update dec_${bits}_update
        enc_${bits}_finalize dec_${bits}_finalize)
        list(APPEND symbols aes_gcm_${routine}_vaes_avx2 aes_gcm_${routine}_vaes_avx512)
    endforeach()
endforeach()
list(TRANSFORM symbols PREPEND --require-defined= OUTPUT_VARIABLE required)
list(TRANSFORM symbols PREPEND --keep-global-symbol= OUTPUT_VARIABLE global)

set(IPSEC_MB_INCLUDE ${output})
set(IPSEC_MB_OBJECT ${output}/ipsec_mb.o)
file(COPY ${root}/${header} DESTINATION ${output})
# The assembly supports control-flow protection, but lacks the note that declares it. Without that
# note, the whole program would lose the protection.
execute_process(COMMAND ${CMAKE_LINKER} -r -z ibt -z shstk ${required} -o ${output}/new.o
    ${root}/${library} COMMAND_ERROR_IS_FATAL ANY)
execute_process(COMMAND ${CMAKE_OBJCOPY} --strip-unneeded ${global} ${output}/new.o
    COMMAND_ERROR_IS_FATAL ANY)
file(COPY_FILE ${output}/new.o ${IPSEC_MB_OBJECT} ONLY_IF_DIFFERENT)
file(WRITE ${output}/version "${version}\n")
